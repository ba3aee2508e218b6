// Tests the warning that an adapter emits when its library is older than the oldest tested version.

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { oldestTested } from '../../dist/adapters/peer-versions.js'
import { root } from '../docs/pages.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

/** Creates two Keyv stores with this version of Keyv installed, and returns the warnings. */
function warningsWith(version: string | undefined): string[] {
  const folder = temporary()
  cpSync(join(root, 'dist/adapters/keyv.cjs'), join(folder, 'keyv.cjs'))
  if (version !== undefined) {
    mkdirSync(join(folder, 'node_modules/keyv'), { recursive: true })
    writeFileSync(join(folder, 'node_modules/keyv/package.json'), JSON.stringify({ version, exports: {} }))
  }
  const program = `
    process.on('warning', ({ code, message }) => console.log(code, message))
    for (const _ of [1, 2]) require('./keyv.cjs').keyvStore(new Promise(() => {}))`
  const env = { ...process.env, NODE_PATH: '' }
  const run = spawnSync(process.execPath, ['-e', program], { cwd: folder, env, encoding: 'utf8' })
  expect(run.status, run.stderr).toBe(0)
  return run.stdout.split('\n').filter((line) => line !== '')
}

test('an adapter warns once about a library that is too old', () => {
  expect(warningsWith('5.0.9')).toEqual([expect.stringMatching(/^RINGSPUN_OLD_PEER keyv 5\.0\.9 is older/)])
})

test.each(['5.1.0', '5.10.0', '10.0.0-beta.1', undefined])('an adapter accepts version %s', (version) => {
  expect(warningsWith(version)).toEqual([])
})

test('every peer dependency has an oldest tested version', () => {
  const { peerDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  expect(Object.keys(oldestTested)).toEqual(Object.keys(peerDependencies))
})
