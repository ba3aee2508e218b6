// Explains why the native binding does not load on this system, and what to install. The binding's own errors
// name only the package's files, or nothing at all.

import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { attempt } from '../../base/system/attempt.js'
import { storeBinary } from '../../program.js'

/** Maps the loader's error message to a remedy. `name` is the pattern's first capture group. */
const remedies: readonly (readonly [pattern: RegExp, remedy: (name: string) => string])[] = [
  [
    /(lib[\w+-]+\.so[.\d]*): cannot open shared object file/,
    (name) =>
      `${name} is missing. Install it: \`apt-get install libatomic1\` (Debian, Ubuntu) or \`dnf install libatomic\` (Fedora, Red Hat)`,
  ],
  [
    /version `((?:GLIBC|GLIBCXX|CXXABI)_[\d.]+)' not found/,
    (name) =>
      `the system is too old: ${name} is missing. Use Debian 12, Ubuntu 22.04 or later, such as the image node:26-slim`,
  ],
  [
    /Cannot find (?:module|package) '(rocksdb|require-addon)'/,
    (name) => `the package ${name} is not installed next to ringspun. Install ringspun with npm`,
  ],
  [
    /Cannot find addon/,
    () =>
      `${fileURLToPath(storeBinary())} is missing. Run \`npm ci\` on this system, if the package has a build for it`,
  ],
]

const muslRemedy =
  'it has no build for musl, the C library of Alpine. It needs an image with glibc, such as node:26-slim'

/** `error` is the error thrown by `require('rocksdb')`. */
export function whyNotLoaded(error: Error, isMusl: boolean = usesMusl()): string {
  const { message } = (error.cause as Error | undefined) ?? error
  const reason = isMusl ? muslRemedy : (remedyFor(message) ?? message)
  return `RocksDB, which keeps data on disk, does not load: ${reason}`
}

function remedyFor(message: string): string | undefined {
  for (const [pattern, remedy] of remedies) {
    const found = pattern.exec(message)
    if (found !== null) return remedy(found[1] ?? '')
  }
  return undefined
}

/** Detects musl among the libraries that are mapped into this process. */
function usesMusl(): boolean {
  // Only Linux has this file.
  return attempt(() => /\/ld-musl-/.test(readFileSync('/proc/self/maps', 'latin1'))) ?? false
}
