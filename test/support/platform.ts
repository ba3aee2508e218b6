// What tests must leave out on Windows, which has neither POSIX file modes nor signals.

import { statSync } from 'node:fs'
import { expect } from 'vitest'

export const isWindows = process.platform === 'win32'

/** Checks the permission bits of a file. On Windows, it only checks that the file exists. */
export function expectMode(path: string, mode: number): void {
  const actual = statSync(path).mode & 0o777
  if (!isWindows) expect(actual).toBe(mode)
}
