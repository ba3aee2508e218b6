// Tests paused loads against `set`, and over the socket.

import { test } from 'vitest'
import { sharedDirectory } from '../../processes/members.js'
import { folderOfFile } from '../../support/end-of-file.js'
import { changeDuringPause } from './paused-loads.js'

test('a set takes effect during the pause of a load, which never restores the old value', () =>
  changeDuringPause('set', folderOfFile('paused-')))

test('the paused load of a socket client does not outlive a delete', () =>
  changeDuringPause('delete', sharedDirectory(), { lingerMs: 0, memory: 'socket' }))
