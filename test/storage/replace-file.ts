// A helper for tests that need to change a JSON file of a data directory without corrupting it.

import { renameSync, writeFileSync } from 'node:fs'

/**
 * Writes the file like older versions, which keep no second copy. The new content is then accepted, and not
 * mistaken for corruption.
 */
export function replaceFile(path: string, content: string | Uint8Array): void {
  writeFileSync(`${path}.new`, content)
  renameSync(`${path}.new`, path)
}
