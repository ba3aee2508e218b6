// Tests that a thread that pauses while it stores its loads cannot undo a delete.

import { test } from 'vitest'
import { folderOfFile } from '../../support/end-of-file.js'
import { changeDuringPause } from './paused-loads.js'

test('a paused load does not outlive a delete in a plain, kept or tiered cache', () =>
  changeDuringPause('delete', folderOfFile('paused-')))
