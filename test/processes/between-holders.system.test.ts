// Tests the reads and cache calls of a process while its holder is being replaced.

import { execFileSync } from 'node:child_process'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { attempt } from '../../dist/base/system/attempt.js'
import { Cluster } from '../../dist/index.js'
import { awaitQuiet } from '../../dist/processes/handover.js'
import { isSpawning, stopHolder } from '../../dist/processes/reach-holder.js'
import { isDataDirectoryFree, openDataDirectory } from '../../dist/storage/data-directory.js'
import { lockFile, unlockFile } from '../../dist/storage/file-lock.js'
import { temporary, until } from '../runtime/threads/cluster-helpers.js'
import { holderOf, killHolderSync, sharedDirectory } from './members.js'

const shape = { nodes: 1, threads: 0, partitions: 8, memory: 16 << 20, timeout: 60_000 }

async function open(memory?: 'socket') {
  const dir = sharedDirectory()
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    ...shape,
    dir,
    shared: { lingerMs: 0, memory },
    log: () => {},
  })
  onTestFinished(() => cluster.close())
  const [bucket, cache] = [cluster.bucket('rows'), cluster.cache('pages', { ttl: 600_000 })]
  await Promise.all([bucket.put('key', 'row'), cache.set('key', 'page', { tags: ['tag'] })])
  if (memory === undefined) await until('memory is readable', () => bucket.getSync('key') !== undefined)
  const read = () => [bucket.getSync('key')?.value, cache.peek('key')?.value]
  return { dir, cluster, bucket, cache, read, caches: cluster.core.current.caches }
}

/** Kills the holder, and locks the directory like a successor before this thread can spawn one. */
function seize(dir: string, defersFence = true) {
  const directory = killHolderSync(dir, () =>
    attempt(() => openDataDirectory(dir, {}, '0.7.0', 1, undefined, defersFence)),
  )
  onTestFinished(() => void (directory.isOpen && directory.close()))
  return directory
}

/** Returns a loader whose runs end when the test says so. */
function gatedLoader() {
  const runs: ((value: string) => void)[] = []
  const load = () => new Promise<string>((resolve) => runs.push(resolve))
  return { runs, load, started: (count: number) => until('the loader runs', () => runs.length === count) }
}

describe.runIf(process.platform === 'linux')('between two holders', () => {
  test('reads continue until the fence, after which an invalidation waits for the next holder', async () => {
    const { dir, bucket, cache, read, caches } = await open()
    const directory = seize(dir)
    await until('the thread has noticed', () => caches.isDetached)
    expect([...read(), (await bucket.get('key')).value]).toEqual(['row', 'page', 'row'])
    directory.fencePredecessor()
    expect(read()).toEqual([undefined, undefined])
    const acknowledged = vi.fn()
    const invalidated = cache.invalidate('tag', 'gone').then(acknowledged)
    expect(await cache.getOrSet('key', () => 'loaded')).toBe('loaded')
    expect(acknowledged).not.toHaveBeenCalled()
    directory.close()
    await invalidated
    expect(await cache.get('key')).toBeUndefined()
  })

  test('a stop starts a standby first, and hits continue until it has adopted the memory', async () => {
    const { dir, cluster, cache, caches } = await open()
    const { front } = cluster.core.current.shared
    const seen = new Set<string>()
    const detach = vi.spyOn(caches.breaker, 'holderLeft').mockImplementation(() => {
      seen.add(isSpawning(join(dir, 'processes')) ? 'standby' : 'no standby')
      detach.mockRestore()
    })
    const timer = setInterval(() => {
      if (cache.peek('key') === undefined && (!caches.status.isSuperseded || front.isInTerm()))
        seen.add('miss')
    }, 1)
    onTestFinished(() => clearInterval(timer))
    await stopHolder(dir)
    await until('the thread has reattached', () => caches.retirement.signal.aborted)
    expect([...seen]).toEqual(['standby'])
  })

  test('after SIGINT, a quiet holder does not wait for a slow standby, and reads continue', async () => {
    const { dir, read } = await open()
    const lock = await vi.waitUntil(() => lockFile(join(dir, 'processes', 'begin')), 30_000)
    onTestFinished(() => unlockFile(lock))
    process.kill(holderOf(dir), 'SIGINT')
    await vi.waitUntil(() => isDataDirectoryFree(dir), 9_000)
    expect(read()).toEqual(['row', 'page'])
  })

  test('the holder counts as quiet only once the writes have stopped', async () => {
    let [writes, isWriting] = [0, true]
    const watch = {
      get progress() {
        return isWriting ? ++writes : writes
      },
    }
    const quiet = awaitQuiet(
      { watchAttachedWrites: () => watch },
      { hasSuccessor: () => false, isUsed: true },
    )
    expect(await Promise.race([quiet, sleep(500, 'waiting')])).toBe('waiting')
    isWriting = false
    await quiet
  })

  test('a delete in the front holds after a crash, even if the cache was cleared before', async () => {
    const { dir, cache, caches } = await open()
    await cache.clear()
    await cache.set('key', 'old')
    await until('the node has the entry', () => !cache.context.entries.find('key').isInFront)
    process.kill(holderOf(dir), 'SIGKILL')
    await cache.delete('key')
    const seen = new Set()
    const timer = setInterval(() => seen.add(cache.peek('key')?.value), 1)
    onTestFinished(() => clearInterval(timer))
    await until('the thread has reattached', () => caches.retirement.signal.aborted)
    expect([...seen]).toEqual([undefined])
  })

  test('a read that outlasts its holder waits for the stored invalidations', async () => {
    const { dir, cluster, caches } = await open('socket')
    const kept = cluster.cache('kept', { keep: 'restart' })
    await Promise.all([kept.set('void', 1, { tags: ['tag'] }), kept.set('valid', 2)])
    await kept.invalidate('tag', 'gone')
    // The reads then behave like those that begin just before the next holder is ready.
    vi.spyOn(caches.breaker, 'countDown').mockImplementation(() => {})
    process.kill(holderOf(dir), 'SIGKILL')
    await until('the thread has noticed', () => caches.isDetached)
    expect(await Promise.all([kept.get('void'), kept.getOrSet('void', () => 3)])).toEqual([undefined, 3])
    await expect.poll(() => kept.get('valid'), { timeout: 30_000 }).toBe(2)
  })

  test('a skipped read is repeated if the next holder arrives before it returns', async () => {
    const { dir, cluster, caches } = await open('socket')
    const kept = cluster.cache('kept', { keep: 'restart' })
    await kept.set('key', 1)
    const directory = seize(dir)
    vi.spyOn(caches, 'catchUp').mockImplementationOnce(async () => {
      directory.close()
      await until('the thread has reattached', () => caches.retirement.signal.aborted)
      await kept.context.numbers().restored
    })
    expect(await kept.get('key')).toBe(1)
  })

  test('reads stop at once if a process opens the directory without sharing it', async () => {
    const { dir, read } = await open()
    seize(dir, false)
    expect(read()).toEqual([undefined, undefined])
  })

  test('reads stop if the holder shuts down without a successor', async () => {
    const { dir, read } = await open()
    const program = fileURLToPath(new URL('../../dist/cli/main.cjs', import.meta.url))
    execFileSync(process.execPath, [program, 'stop', '--dir', dir])
    expect(read()).toEqual([undefined, undefined])
  })

  test('reads stop if the directory is renamed', async () => {
    const { dir, read } = await open()
    seize(dir).close()
    renameSync(dir, join(temporary(), 'moved'))
    await until('nothing is readable', () => read().every((value) => value === undefined))
  })

  test("a tier's notification hides an entry at once", async () => {
    const { dir, cache, caches } = await open()
    seize(dir)
    await until('the thread has noticed', () => caches.isDetached)
    void cache.keyChanged('key', false)
    expect(cache.peek('key')).toBeUndefined()
  })

  test('a batch that cannot use an earlier one loads all of its keys at the same time', async () => {
    const { dir, cache, caches } = await open()
    const keys = Array.from({ length: 500 }, (_, at) => `key ${at}`)
    const { runs, load, started } = gatedLoader()
    let asked = 0
    const loadMany = (some: string[]) => {
      asked += some.length
      return load().then((value) => some.map(() => value))
    }
    const first = cache.getOrSetMany(keys, loadMany)
    await started(1)
    seize(dir)
    await until('the thread has noticed', () => caches.isDetached)
    const second = cache.getOrSetMany(keys, loadMany)
    await until('the keys have joined', () => cache.stats().joined === keys.length)
    runs[0]('first')
    await until('all keys are loading again', () => asked === 2 * keys.length)
    for (const run of runs) run('second')
    expect([...new Set(await first), ...new Set(await second)]).toEqual(['first', 'second'])
  })

  test.each([undefined, 'socket'] as const)(
    'a key has one loader at a time, which serves only the calls that preceded it (memory: %s)',
    async (memory) => {
      const { dir, cache, caches } = await open(memory)
      const { runs, load, started } = gatedLoader()
      const joined = (count: number) => until('the calls have joined', () => cache.stats().joined === count)
      const first = cache.getOrSet('new', load)
      await started(1)
      const directory = seize(dir)
      await until('the thread has noticed', () => caches.isDetached)
      const later = [cache.getOrSet('new', load), cache.getOrSetMany(['new'], async () => [await load()])]
      await joined(2)
      expect(runs).toHaveLength(1)
      runs[0]('first')
      await started(2)
      const last = cache.getOrSet('new', () => 'last')
      await joined(3)
      directory.close()
      expect(await last).toBe('last')
      runs[1]('second')
      expect(await Promise.all([first, ...later])).toEqual(['first', 'second', ['second']])
      await expect.poll(() => cache.get('new'), { timeout: 30_000 }).toBe('last')
    },
  )
})
