// What a start loads, and what it leaves in the user's home. `bench -- start` measures its cost.

import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { install } from '../../scripts/upgrades/releases.mjs'
import { sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

const entry = JSON.stringify(new URL('../../dist/ringspun.js', import.meta.url))

/** Runs the code in a folder that is also its home. */
function run(code: string, home = temporary(), given = {}): string {
  const { RINGSPUN_CACHE_DIR: _chosen, XDG_CACHE_HOME: _usual, ...inherited } = process.env
  const env = { ...inherited, HOME: home, TMPDIR: home, ...given }
  const program = `const small = { nodes: 1, memory: 2 ** 26, log() {} }; (async () => { ${code} })()`
  return execFileSync(process.execPath, ['-e', program], { encoding: 'utf8', env, cwd: home }).trim()
}

const opening = (options: object) => `const { Cluster } = await import(${entry})
  await (await Cluster.open({ ...small, ...${JSON.stringify(options)} })).close()`

test('importing the package loads neither the library nor its dependencies', () => {
  const loaded = run(`await import(${entry}); console.log(JSON.stringify(Object.keys(require.cache)))`)
  expect(JSON.parse(loaded).map((path) => basename(path))).toEqual(['programs.json'])
})

test('an older Node.js is refused before anything is written', () => {
  const home = temporary()
  const code = `delete Map.prototype.getOrInsertComputed
    const { Cluster } = await import(${entry})
    await Cluster.open({ dir: './data' }).catch(({ code }) => console.log(code))`
  expect([run(code, home), readdirSync(home)]).toEqual(['runtime-too-old', []])
})

test('the command line refuses an older Node.js with the remedy', () => {
  const home = temporary()
  const older = ['--import', 'data:text/javascript,delete Map.prototype.getOrInsertComputed']
  const command = [fileURLToPath(new URL('../../dist/cli/main.cjs', import.meta.url)), 'buckets']
  const options = { cwd: home, encoding: 'utf8' } as const
  const { status, stderr } = spawnSync(process.execPath, [...older, ...command, '--dir', './data'], options)
  expect([status, readdirSync(home)]).toEqual([69, []])
  expect(stderr).toContain('use Node.js 26 or later')
})

test('a cluster without a directory writes no file, unless RINGSPUN_CACHE_DIR asks for it', () => {
  const home = temporary()
  run(opening({}), home)
  expect(readdirSync(home)).toEqual([])
  run(opening({ threads: 0 }), home, { RINGSPUN_CACHE_DIR: home })
  expect(readdirSync(join(home, 'ringspun'))).toHaveLength(1)
})

test("a holder resolves a relative RINGSPUN_CACHE_DIR in the application's folder", () => {
  const home = temporary()
  // The holder's own working directory would turn this path into `wrong`.
  const wrong = temporary()
  run(opening({ dir: sharedDirectory(), shared: { lingerMs: 0 } }), home, { RINGSPUN_CACHE_DIR: `.${wrong}` })
  expect(readdirSync(wrong)).toEqual([])
  expect(readdirSync(join(home, wrong, 'ringspun'))).toHaveLength(2)
})

test.each([
  ['cache', 'rocksdb'],
  ['off', 'package-changed'],
])('with RINGSPUN_CACHE_DIR=%s, a directory that is created during an install gets %s', (chosen, result) => {
  const app = temporary()
  install(app)
  const code = `const { Cluster } = await import('ringspun')
    await (await Cluster.open({ ...small, threads: 0 })).close()
    const open = () => Cluster.open({ ...small, threads: 0, dir: 'data' }).then(
      (cluster) => (console.log(cluster.options.store), cluster.close()), (error) => console.log(error.code))
    fs.renameSync('node_modules', 'aside')
    await open()
    fs.renameSync('aside', 'node_modules')
    await open()`
  expect(run(code, app, { RINGSPUN_CACHE_DIR: chosen })).toBe(`${result}\nrocksdb`)
})

test('a library of another version than the imported one is not loaded', () => {
  const app = temporary()
  install(app)
  const code = `const { Cluster } = await import('ringspun')
    fs.writeFileSync('node_modules/ringspun/dist/programs.json', '{ "version": "9.0.0" }')
    await Cluster.open(small).catch((error) => console.log(error.code))`
  expect(run(code, app)).toBe('package-changed')
})
