// Replaces a cache file that several processes read and write. Readers see it whole, but it is not fsynced.

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { randomUUID } from './entropy.js'
import { renameWithRetry } from './rename.js'

export function replaceFile(path: string, content: Uint8Array | string): void {
  const temporary = `${path}.${randomUUID()}`
  mkdirSync(dirname(path), { recursive: true })
  try {
    writeFileSync(temporary, content)
    renameWithRetry(temporary, path)
  } catch (error) {
    rmSync(temporary, { force: true })
    throw error
  }
}

export function removeFile(path: string): void {
  rmSync(path, { force: true })
}
