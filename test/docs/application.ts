// Creates the folder of an application that has ringspun installed, in which a recipe of the manual can run.

import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { folderOfFile } from '../support/end-of-file.js'
import { root } from './pages.js'

export const command: string = join(root, 'dist/cli/main.cjs')

export function createApplication(): string {
  const folder = folderOfFile('ringspun-recipe-')
  mkdirSync(join(folder, 'node_modules/.bin'), { recursive: true })
  symlinkSync(root, join(folder, 'node_modules/ringspun'))
  symlinkSync(command, join(folder, 'node_modules/.bin/ringspun'))
  return folder
}
