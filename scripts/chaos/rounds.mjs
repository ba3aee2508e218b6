// The rounds of `npm run chaos`. Each injects a real fault into a real cluster, and reports any lost writes.

import { spawnSync } from 'node:child_process'
import {
  closeSync,
  cpSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { randomCorruption } from './corruption.mjs'
import { copyFolder } from './file-faults.mjs'
import { fullFileSystem } from './full-disk.mjs'
import { retrying, whole } from './load.mjs'
import { served } from './redis.mjs'
import { severalStores } from './several-stores/round.mjs'
import { staged } from './stages.mjs'
import { blocked, heap, terminated, uncaught } from './threads.mjs'
import {
  commonOptions,
  folder,
  has,
  isRoot,
  must,
  onImage,
  Place,
  quorum,
  random,
  run,
  sleep,
  Tally,
} from './tools.mjs'

/**
 * Kills the process repeatedly at random moments: under load, during its first writes, and while it opens.
 * The process does not handle SIGTERM, which must lose no more than SIGKILL.
 */
async function killed(name, cycles, bucket, mustBeZero = true) {
  const tally = new Tally(name, mustBeZero)
  const place = new Place(tally, { settings: { bucket: { ...quorum, ...bucket }, withRuns: true } })
  while (tally.cycles < cycles) {
    if (tally.cycles % 4 === 3) {
      place.launch()
      await sleep(random(1_000))
      tally.cycles++
    } else {
      const { wasClosed } = await place.begin()
      if (wasClosed) tally.strange.push('a killed node reported a graceful shutdown')
      await place.reachRuns()
      await place.progress(tally.cycles % 4 === 2 ? 0 : 2_000 + random(60_000))
    }
    await place.end(random(3) === 0 ? 'SIGTERM' : 'SIGKILL')
  }
  await place.last()
  place.reportRuns()
  return tally.done()
}

/**
 * Injects the fault `happens` into each run, which must then make progress until it is killed. `before`
 * prepares a run.
 */
async function lived(place, cycles, happens, before = () => {}) {
  const { tally } = place
  while (tally.cycles < cycles) {
    before()
    await place.begin()
    await place.progress(5_000)
    await happens(place.life.child)
    if (!(await place.progress(5_000))) tally.strange.push('the writer made no progress')
    await place.end()
  }
  await place.last()
  return tally.done()
}

const stopped = (cycles) =>
  lived(new Place(new Tally('stopped for seconds and continued')), cycles, async (child) => {
    child.kill('SIGSTOP')
    await sleep(1_000 + random(3_000))
    child.kill('SIGCONT')
  })

/** Makes the wall clock jump with libfaketime, both between two runs and in the middle of each. */
async function clock(cycles) {
  if (!has('faketime')) return 'faketime is not installed'
  // Preload the library directly. Otherwise the faketime wrapper would be killed instead of the program that
  // it runs.
  const library = must('faketime', '-m', '-f', '+0', 'printenv', 'LD_PRELOAD').trim()
  const offset = join(folder(), 'offset')
  const names = { LD_PRELOAD: library, FAKETIME_TIMESTAMP_FILE: offset, FAKETIME_CACHE_DURATION: 1 }
  Object.assign(names, { FAKETIME_DONT_FAKE_MONOTONIC: 1, DONT_FAKE_MONOTONIC: 1 })
  const wrap = ['env', ...Object.entries(names).map(([name, value]) => `${name}=${value}`)]
  const tally = new Tally('the clock jumps by an hour and by a year, between lives and within them')
  const jumps = ['+0', '+1h', '-1h', '+1y']
  let at = 0
  const jump = () => {
    writeFileSync(offset, jumps[at % 4])
    at += 1 + random(3)
  }
  jump()
  const happens = async () => {
    jump()
    await sleep(1_100)
  }
  return lived(new Place(tally, { wrap }), cycles, happens, jump)
}

/**
 * Copies a file as it is at one moment. A block that changes during the copy would produce a file system that
 * no power failure can, so the copy is repeated until it equals the file.
 */
function copyAtOnce(file, copy) {
  for (let tries = 0; tries < 100; tries++) {
    must('cp', '--sparse=always', file, copy)
    if (spawnSync('cmp', ['-s', file, copy]).status === 0) return
  }
  throw new Error(`${file} never stopped changing`)
}

/**
 * Simulates power failures by copying the image of a loop-mounted file system while the cluster is using it.
 */
async function power(here, image, cycles) {
  const tally = new Tally('power cuts, dw 1, level disk')
  const [copy, there] = [join(folder(), 'copy'), folder()]
  const settings = { withRuns: true }
  const place = new Place(tally, { dir: join(here, 'data'), settings })
  try {
    await place.begin()
    await place.reachRuns()
    for (let cycle = 0; cycle < cycles; cycle++) {
      await place.progress(5_000 + random(40_000))
      const left = new Place(tally, { dir: join(there, 'data'), settings })
      // The cluster is stopped during the copy, so that only the kernel still writes.
      place.life.child.kill('SIGSTOP')
      try {
        cpSync(place.notes, left.notes)
        copyAtOnce(image, copy)
      } finally {
        place.life.child.kill('SIGCONT')
      }
      must('mount', '-o', 'loop', copy, there)
      try {
        await left.read()
      } finally {
        must('umount', there)
        rmSync(copy)
      }
    }
    await place.end()
    tally.written = place.count()
    place.reportRuns()
  } finally {
    place.life?.child.kill('SIGKILL')
    await place.life?.exit
  }
  return tally.done()
}

/**
 * Interrupts graceful shutdowns that sweep, reap, compact and flush. Each cycle cuts the power of a copy of
 * the image, and kills the process at the same moment. The first cycle measures how long a close takes.
 */
async function closing(here, image, cycles) {
  const tally = new Tally('kill -9 and power cuts during close')
  const [copy, there] = [join(folder(), 'copy'), folder()]
  const place = new Place(tally, { dir: join(here, 'data'), settings: { reapAfterMs: 1 } })
  let closeMs
  try {
    for (let cycle = 0; cycle <= cycles; cycle++) {
      await place.begin()
      await place.progress(2_000)
      place.life.child.kill('SIGINT')
      await place.next()
      if (cycle === 0) closeMs = (await place.next()).closeMs
      else await sleep((closeMs * (cycle - Math.random())) / cycles)
      place.life.child.kill('SIGSTOP')
      copyAtOnce(image, copy)
      await place.end()
      const left = new Place(tally, { dir: join(there, 'data') })
      cpSync(place.notes, left.notes)
      must('mount', '-o', 'loop', copy, there)
      await left.read().finally(() => must('umount', there))
    }
    await place.last()
  } finally {
    place.life?.child.kill('SIGKILL')
    await place.life?.exit
  }
  return tally.done()
}

/** Cuts the power right after a backup to the same disk, and after removals from a cache that is kept. */
async function powerAfterRemovals(here, image) {
  const { Cluster } = await import('../../dist/index.js')
  const { checkBackup } = await import('../../dist/cli/recovery/backup-file.js')
  const tally = new Tally('a power cut after a backup, and after removals from a cache')
  const [copy, there] = [join(folder(), 'copy'), folder()]
  const withCache = async (disk, use) => {
    const cluster = await Cluster.open({
      ...commonOptions,
      dir: join(disk, 'data'),
      nodes: 1,
      partitions: 4,
      log() {},
    })
    await use(cluster.cache('rights', { keep: 'restart', ttl: 3_600_000 }), cluster).finally(() =>
      cluster.close(),
    )
  }
  const keys = ['deleted', 'invalidated', 'overwritten']
  await withCache(here, async (cache, { admin }) => {
    for (const key of keys) await retrying(() => cache.set(key, 'old', { tags: [key] }))
    await admin.flush()
    await admin.backup(join(here, 'backup'))
    await retrying(() =>
      Promise.all([
        cache.delete('deleted'),
        cache.invalidate('invalidated', 'gone'),
        cache.set('overwritten', 'new'),
      ]),
    )
    copyAtOnce(image, copy)
  })
  must('mount', '-o', 'loop', copy, there)
  try {
    await checkBackup(join(there, 'backup'))
    await withCache(there, async (cache, cluster) => {
      await whole(cluster)
      for (const key of keys)
        if ((await cache.get(key)) === 'old') tally.lost.push(`the value that was ${key} is back`)
    })
  } finally {
    must('umount', '-l', there)
  }
  return Object.assign(tally, { cycles: 1, written: keys.length }).done()
}

/**
 * Runs on a small file system. The first callback makes writing impossible, and the second makes it possible
 * again.
 */
async function onSmallDisk(name, spoil, mend) {
  if (!isRoot) return 'mounting requires root'
  const tally = new Tally(name)
  const disk = folder()
  try {
    must('mount', '-t', 'tmpfs', '-o', 'size=96m', 'tmpfs', disk)
  } catch (error) {
    return `cannot mount: ${error.message}`
  }
  const settings = { errors: ['storage-failed'], withRuns: true }
  const place = new Place(tally, { dir: join(disk, 'data'), settings })
  try {
    await place.begin()
    await place.progress(20_000)
    await place.reachRuns()
    spoil(disk)
    await sleep(6_000)
    place.life.child.kill('SIGUSR2')
    const { errors } = await place.next()
    mend(disk)
    tally.words.push(`puts that failed during the fault: ${JSON.stringify(errors)}`)
    if (!(await place.progress(5_000))) tally.strange.push('the writer made no progress')
    await place.end()
    await place.last()
    place.reportRuns()
  } finally {
    place.life?.child.kill('SIGKILL')
    await place.life?.exit
    must('umount', '-l', disk)
  }
  return tally.done()
}

const fullDisk = () =>
  onSmallDisk(
    'a full disk, and room again',
    (disk) => {
      const ballast = openSync(join(disk, 'ballast'), 'w')
      const block = Buffer.alloc(64 * 1024)
      try {
        for (;;) writeSync(ballast, block)
      } catch {
        closeSync(ballast)
      }
    },
    (disk) => rmSync(join(disk, 'ballast')),
  )

/** Extracts the code of the error with which a run exited. */
const codeOf = (error) => /code: '([a-z-]+)'/.exec(error.message)?.[1]

/**
 * Opens a cluster on a read-only mount. It must be refused with an error code, and must open once the
 * directory is writable again.
 */
async function unwritable() {
  if (!isRoot) return 'mounting requires root'
  const tally = new Tally('a directory that cannot be written when it is opened')
  const place = new Place(tally)
  await place.begin()
  await place.progress(20_000)
  await place.end()
  try {
    must('mount', '--bind', place.dir, place.dir)
    must('mount', '-o', 'remount,ro,bind', place.dir)
  } catch (error) {
    return `cannot mount: ${error.message}`
  }
  try {
    await place.read()
    tally.strange.push('the read-only directory was opened')
  } catch (error) {
    if (codeOf(error) === undefined) tally.strange.push(error.message)
    tally.words.push(`refused with ${codeOf(error)}`)
  } finally {
    must('umount', place.dir)
  }
  await place.last()
  return tally.done()
}

const storeFiles = {
  rocksdb: [/^CURRENT$/, /^MANIFEST-/, /\.sst$/, /\.log$/, /^redo\/redo-/, /^OPTIONS-/, /^IDENTITY$/],
  sqlite: [/\.sqlite$/, /\.sqlite-wal$/, /^redo\/redo-/],
}

/**
 * Corrupts files of one node's store while no process has them open. The other replicas stay intact. Each
 * corruption is applied to a fresh copy of the same directory. `each` is the number of ways in which each
 * kind of file is corrupted, and the ways rotate between kinds.
 */
async function corrupt(each) {
  const tally = new Tally('a damaged store of one node')
  const kinds = storeFiles[commonOptions.store]
  const ways = {
    flipped: (bytes) => {
      for (let i = 0; i < 8; i++) bytes[random(bytes.length)] ^= 1 << random(8)
      return bytes
    },
    cut: (bytes) => bytes.subarray(0, Math.floor(bytes.length / 2)),
    emptied: () => Buffer.alloc(0),
  }
  const all = Object.entries(ways)
  const intact = new Place(tally)
  await intact.begin()
  await intact.progress(20_000)
  await intact.end('SIGTERM')
  await intact.read()
  // Only a crash leaves logs. With dw = 3, the other replicas still have every write.
  await intact.begin({ bucket: { ...quorum, w: 3, dw: 3 } })
  await intact.progress(20_000)
  await intact.end()
  for (const [number, kind] of kinds.entries()) {
    const first = number % all.length
    for (const [way, damage] of [...all, ...all].slice(first, first + each)) {
      const place = new Place(tally)
      copyFolder(intact.at, place.at)
      const store = join(place.dir, 'node-1', 'objects')
      const names = readdirSync(store, { recursive: true }).filter((name) => kind.test(name))
      for (const name of names) writeFileSync(join(store, name), damage(readFileSync(join(store, name))))
      if (names.length === 0) continue
      await place.last().catch(({ message }) => {
        tally.strange.push(`${names[0]} ${way}: ${message.slice(0, 300)}`)
      })
      rmSync(place.at, { recursive: true })
    }
  }
  return tally.done()
}

async function files() {
  const tally = new Tally('few files may be open')
  for (const limit of [40, 64, 100, 200]) {
    const place = new Place(tally, { wrap: ['sh', '-c', `ulimit -n ${limit}; exec "$@"`, 'sh'] })
    try {
      await place.begin({ errors: ['storage-failed'] })
      await place.progress(20_000, 10_000)
      await place.end()
      tally.words.push(`limit ${limit}: runs`)
    } catch (error) {
      tally.words.push(`limit ${limit}: ${codeOf(error) ?? 'exits'}`)
    }
    place.wrap = []
    await place.last()
  }
  return tally.done()
}

/** Runs in a separate process, because a failure in native code crashes the whole process. */
async function native(cycles) {
  if (commonOptions.store !== 'rocksdb') return 'this round only tests the RocksDB binding'
  const tally = new Tally('threads ended among calls of native code')
  const script = fileURLToPath(new URL('./native-process.mjs', import.meta.url))
  const { exit } = run([process.execPath, script, folder(), String(cycles)], ['ignore', 'ignore', 'inherit'])
  const [code, signal] = await exit
  tally.cycles = cycles
  if (code !== 0) tally.strange.push(`the process exited with ${signal ?? code}`)
  return tally.done()
}

/** Each round, with its default number of cycles and its number with `--short`. */
export const rounds = {
  'kill-9': [(cycles) => killed('kill -9, dw 1, level disk', cycles), 200, 4],
  'kill-9-os': [(cycles) => killed('kill -9, dw 1, level os', cycles, { durability: 'os' }), 20, 1],
  'kill-9-memory': [(cycles) => killed('kill -9, dw 0 (may lose)', cycles, { dw: 0 }, false), 20, 1],
  terminate: [terminated, 1_000, 20],
  native: [native, 2_000, 200],
  stages: [(cycles, { only }) => staged(cycles, only), 20, 1],
  uncaught: [uncaught, 200, 4],
  heap: [heap, 10, 2],
  blocked: [blocked, 30, 4],
  redis: [served, 40, 4],
  power: [(cycles) => onImage('ext4', '512M', (disk, image) => power(disk, image, cycles)), 20, 2],
  closing: [(cycles) => onImage('ext4', '512M', (disk, image) => closing(disk, image, cycles)), 20, 2],
  'power-cache': [() => onImage('ext4', '200M', powerAfterRemovals)],
  stop: [stopped, 3, 1],
  'full-disk': [fullDisk],
  'full-ext4': [(cycles) => fullFileSystem('ext4', cycles), 5, 1],
  'full-btrfs': [(cycles) => fullFileSystem('btrfs', cycles), 5, 1],
  unwritable: [unwritable],
  corrupt: [corrupt, 3, 1],
  'random-corruption': [randomCorruption, 200, 2],
  'several-stores': [severalStores, 200, 3],
  files: [files],
  clock: [clock, 8, 4],
}
