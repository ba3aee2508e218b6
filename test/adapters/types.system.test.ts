// Typical user code compiles. The adapters' types match their libraries, and the types of caches match their
// loaders.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { root } from '../docs/pages.js'

test.each(['adapters', 'client/cache', 'client'])('a user program compiles in strict mode: %s', (folder) => {
  const tsc = join(root, 'node_modules/typescript/bin/tsc')
  const options =
    '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --target es2023 --types node'.split(
      ' ',
    )
  const { stdout } = spawnSync(process.execPath, [tsc, ...options, `test/${folder}/typed-program.ts`], {
    cwd: root,
    encoding: 'utf8',
  })
  expect(stdout).toBe('')
})
