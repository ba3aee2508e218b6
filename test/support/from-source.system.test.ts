// Whole suites load the build, so this test checks that a unit test can still run without one.

import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, test } from 'vitest'
import { folderOfFile } from './end-of-file.js'

test('a unit test runs from the source without a build, and its stack trace names the source line', () => {
  const cwd = folderOfFile('ringspun-source-')
  for (const name of ['src', 'test/support', 'package.json', 'tsconfig.json', 'vitest.config.ts'])
    cpSync(name, join(cwd, name), { recursive: true })
  symlinkSync(resolve('node_modules'), join(cwd, 'node_modules'), 'junction')
  writeFileSync(join(cwd, 'src/edit.ts'), "export function edit(): void {\n  throw new Error('edited')\n}\n")
  writeFileSync(
    join(cwd, 'test/edit.test.ts'),
    "import { test } from 'vitest'\nimport { edit } from '../dist/edit.js'\ntest('the edit', edit)\n",
  )

  const env = { ...process.env, NO_COLOR: '1', RINGSPUN_FROM: undefined }
  const words = ['node_modules/vitest/vitest.mjs', 'run', '--no-cache', 'test/edit.test.ts']
  const { stderr } = spawnSync(process.execPath, words, { cwd, env, encoding: 'utf8' })
  expect(stderr).toMatch(/Error: edited\n.* src\/edit\.ts:2:/)
  expect(existsSync(join(cwd, 'dist'))).toBe(false)
})
