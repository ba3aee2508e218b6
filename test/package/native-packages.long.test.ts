// Tests ringspun with native packages missing, as in images that use musl. Each test runs a copy of the build
// with only the packages that it names.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { lockFile, unlockFile } from '../../dist/storage/file-lock.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'
import { withoutSlowWarnings } from '../support/slow-warnings.js'

const root = fileURLToPath(new URL('../..', import.meta.url))
const isLinux = process.platform === 'linux'
const plain = ['comlink', 'msgpackr', 'piscina']

function copyWith(packages: readonly string[]): string {
  const home = temporary()
  const files = ['dist', 'package.json', ...[...plain, ...packages].map((name) => `node_modules/${name}`)]
  const filter = (from: string) => !/\.map$|\.d\.ts$|prebuilds.(?!linux)/.test(from)
  for (const file of files) cpSync(join(root, file), join(home, file), { recursive: true, filter })
  cpSync(join(root, 'test/package/one-cache.mjs'), join(home, 'one-cache.mjs'))
  return home
}

async function run(home: string, ...args: readonly string[]): Promise<string> {
  // This directory holds the JavaScript dependencies of the RocksDB package.
  const env = { ...process.env, NODE_PATH: join(home, 'needed') }
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: home, env })
  // Some programs print their warnings, which include those about slow nodes on a busy machine.
  return withoutSlowWarnings(stdout).trim()
}

/** Makes Node.js behave like a version without `node:sqlite`. */
const withoutSqlite = ['--no-experimental-sqlite']

/** Returns the errors from opening a durable cluster and a durable bucket when no store is available. */
function refusals(home: string): Promise<string> {
  const program = `
    import { Cluster } from 'ringspun'
    const dir = './refused'
    const say = (error) => console.log(error.code + ': ' + error.message)
    await Cluster.open({ conflicts: 'siblings', dir, log() {} }).catch(say)
    const cluster = await Cluster.open({ conflicts: 'siblings', dir, durability: 'memory' })
    try {
      cluster.bucket('stock', { durability: 'disk' })
    } catch (error) {
      say(error)
    }
    await cluster.close()`
  return run(home, ...withoutSqlite, '--input-type=module', '-e', program)
}

test('threads share a cache without any native package', async () => {
  expect(await run(copyWith([]), 'one-cache.mjs', 'threads')).toBe('100 keys, loaded 1 to 1 times')
})

test.runIf(isLinux)('processes share a cache with koffi alone', async () => {
  const home = copyWith(['koffi', '@koromix'])
  expect(await run(home, 'one-cache.mjs', 'workers', './data')).toBe('100 keys, loaded 1 to 1 times')
  const [cluster, bucket] = (await refusals(home)).split('\n')
  expect(cluster).toMatch(
    /^storage-unavailable: RocksDB, .* the package rocksdb is not installed.*needs node:sqlite/,
  )
  expect(bucket).toMatch(/^storage-unavailable: durability 'disk' is not possible here: RocksDB, /)
})

test.runIf(isLinux)('without RocksDB, a directory that has no stores yet gets SQLite', async () => {
  const home = copyWith(['koffi', '@koromix'])
  const open = (options: string, use: string, ...flags: readonly string[]) => {
    const program = `
      import { Cluster } from 'ringspun'
      const log = (level, text) => level === 'warn' && console.log(text)
      await Cluster.open({ conflicts: 'siblings', dir: './data', nodes: 3, partitions: 8, log, ${options} }).then(
        async (cluster) => { console.log(cluster.options.store, ${use}); await cluster.close() },
        (error) => console.log(error.code, error.message))`
    return run(home, ...flags, '--input-type=module', '-e', program)
  }
  expect(await open("durability: 'memory'", "'ran'", ...withoutSqlite)).toBe('undefined ran')
  expect(await open("store: 'rocksdb'", '')).toMatch(/^storage-unavailable RocksDB, /)
  expect(await open("store: 'sqlite'", '', ...withoutSqlite)).toMatch(
    /^storage-unavailable the SQLite store /,
  )
  expect(await open('', "(await cluster.bucket('b').put('k', 'kept')).level")).toMatch(
    /^\S+data will use SQLite as its store\. RocksDB, .*\nsqlite disk$/,
  )
  expect(await open('', "(await cluster.bucket('b').get('k')).value")).toBe('sqlite kept')
  expect(await open("durability: 'memory'", '', ...withoutSqlite)).toMatch(/^storage-unavailable the SQLite /)

  // A directory with RocksDB stores must not be mistaken for an empty one.
  rmSync(join(home, 'data'), { recursive: true })
  await (await openCluster({ dir: join(home, 'data'), partitions: 8 })).close()
  expect(await open('', '')).toMatch(/^storage-unavailable .*RocksDB, /m)
})

test.runIf(isLinux)('the file locks of koffi and fs-native-extensions exclude each other', async () => {
  const home = copyWith(['koffi', '@koromix'])
  const file = join(home, 'LOCK')
  const module = pathToFileURL(join(home, 'dist/storage/file-lock.js')).href
  const lockThere = `import { lockFile } from '${module}'; console.log(lockFile('${file}') !== undefined)`
  const lock = lockFile(file) as number
  expect(await run(home, '--input-type=module', '-e', lockThere)).toBe('false')
  unlockFile(lock)
  const other = spawn(process.execPath, [
    '--input-type=module',
    '-e',
    `${lockThere}; setInterval(() => {}, 1e6)`,
  ])
  onTestFinished(() => void other.kill('SIGKILL'))
  expect(String(await once(other.stdout, 'data'))).toBe('true\n')
  expect(lockFile(file)).toBeUndefined()
})

test.runIf(isLinux)(
  'a missing system library is reported along with the package that provides it',
  async () => {
    const home = copyWith(['koffi', '@koromix', 'rocksdb'])
    const needed = ['require-addon', 'compact-encoding', 'ready-resource', 'refcounter', 'signal-promise']
    mkdirSync(join(home, 'needed'))
    for (const name of [...needed, 'resolve-reject-promise', 'streamx'])
      symlinkSync(join(root, 'node_modules', name), join(home, 'needed', name))
    // Patch the binary, so that the dynamic loader looks for a library that does not exist.
    const binary = join(home, `node_modules/rocksdb/prebuilds/linux-${process.arch}/rocksdb-native.node`)
    const bytes = readFileSync(binary)
    const at = bytes.indexOf('libatomic.so.1')
    expect(at).toBeGreaterThan(0)
    bytes.write('libatomiX.so.1', at, 'latin1')
    writeFileSync(binary, bytes)
    for (const line of (await refusals(home)).split('\n'))
      expect(line).toMatch(/^storage-unavailable: .*libatomiX\.so\.1 is missing.*apt-get install libatomic1/)
  },
)

test.runIf(isLinux)(
  'a process that cannot load the binary of koffi warns once, and names the file',
  async () => {
    const home = copyWith(['koffi'])
    symlinkSync(
      join(root, 'node_modules/fs-native-extensions'),
      join(home, 'node_modules/fs-native-extensions'),
    )
    const program = `
    import { Cluster } from 'ringspun'
    const log = (level, text) => level === 'warn' && process.stdout.write(text + '\\n')
    // Without RocksDB, a store that is not named causes a warning of its own.
    const store = 'sqlite'
    const open = (memory) => Cluster.open({ conflicts: 'siblings', dir: './data', nodes: 1, store, durability: 'memory', shared: { lingerMs: 0, memory }, log })
    for (const cluster of [await open(), await open(), await open('socket')]) await cluster.close()`
    const warnings = (await run(home, '--input-type=module', '-e', program)).split('\n')
    expect(warnings).toEqual([expect.stringMatching(/cannot use shared memory.*linux_\w+\/koffi\.node/)])
  },
)

test.runIf(isLinux)("the holder process gets the preload of Yarn's Plug'n'Play, and no other", async () => {
  const home = copyWith(['koffi', '@koromix'])
  // Like the real file, this one is the only way to find the packages.
  renameSync(join(home, 'node_modules'), join(home, 'packages'))
  const resolver = `process.env.NODE_PATH = __dirname + '/packages'; require('node:module')._initPaths()`
  writeFileSync(join(home, '.pnp.cjs'), resolver)
  writeFileSync(join(home, 'agent.cjs'), `if (process.argv[1]?.endsWith('holder.cjs')) process.exit(1)`)
  const program = `
    const { Cluster } = require('./dist/ringspun.cjs')
    Cluster.open({ conflicts: 'siblings', dir: './data', nodes: 1, durability: 'memory', shared: { lingerMs: 0 } }).then(async (cluster) => {
      process.stdout.write(await cluster.cache('c').getOrSet('k', () => 'loaded'))
      await cluster.close()
    })`
  expect(await run(home, '-r', './.pnp.cjs', '-r', './agent.cjs', '-e', program)).toBe('loaded')
})

test.each(['bun', 'deno'])(
  'on %s (simulated) RocksDB is refused, and threads agree on the time',
  async (name) => {
    const program = `
    const { now } = await import('./dist/runtime/threads/clock.js')
    const refusal = await import('./dist/storage/rocksdb/binding.js').then((it) => it.rocksDB()).catch((error) => error)
    process.stdout.write(JSON.stringify([refusal.code, refusal.message, Math.abs(now() - Date.now()) < 5_000]))`
    const args = ['-r', './test/package/other-runtime.cjs', '--input-type=module', '-e', program]
    const env = { ...process.env, RUNTIME: name }
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root, env })
    expect(JSON.parse(stdout)).toEqual([
      'storage-unavailable',
      expect.stringContaining(`${name} does not`),
      true,
    ])
  },
)
