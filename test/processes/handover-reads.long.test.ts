// Compares reads with acknowledged writes while holders are stopped and killed. One reader follows each
// change of holder, and another is blocked through two at a time (handover-reader.mjs).

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Worker } from 'node:worker_threads'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type Random, seededRandom, shuffled } from '../../dist/base/random.js'
import type { Cluster } from '../../dist/index.js'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { copyBuild } from '../../scripts/copy-build.mjs'
import { temporary, until } from '../runtime/threads/cluster-helpers.js'
import { freshSeeds } from '../support/rotation.js'
import { seeds } from '../support/runs.js'
import { holderOf, killHolder, nextHolder, sharedDirectory } from './members.js'

const keys = [0, 1, 2, 3]
const words = (count: number) => new Int32Array(new SharedArrayBuffer(4 * count))

/** Returns a function for each kind of write. A key's floor rises once its write is acknowledged. */
function writesOf(cluster, floors: Int32Array, issued: Int32Array, random: Random) {
  const [bucket, cache] = [cluster.bucket('rows'), cluster.cache('pages', { ttl: 600_000 })]
  let step = 0
  const write = (offset: number, kind: 'value' | 'removal' | 'clear', run) => async () => {
    const key = Math.floor(random() * keys.length)
    const changed = kind === 'clear' ? keys : [key]
    const version = 2 * ++step + Number(kind === 'value')
    for (const each of changed) Atomics.store(issued, offset + each, version)
    try {
      await run(`${key}`, version)
      for (const each of changed) Atomics.store(floors, offset + each, version)
    } catch (error) {
      if (error.outcome === undefined) throw error
    }
  }
  return {
    put: write(0, 'value', (key, version) => bucket.put(key, version)),
    delete: write(0, 'removal', (key) => bucket.delete(key)),
    clear: write(0, 'clear', () => bucket.clear()),
    set: write(keys.length, 'value', (key, version) => cache.set(key, version, { tags: [key] })),
    evict: write(keys.length, 'removal', (key) => cache.delete(key)),
    invalidate: write(keys.length, 'removal', (key) => cache.invalidate(key, 'gone')),
  }
}

const events = {
  stop: (dir: string) => stopHolder(dir),
  crash: (dir: string) => killHolder(dir),
  async crashWhileOpening(dir: string) {
    await nextHolder(dir, await killHolder(dir))
    await killHolder(dir)
  },
  /** The next holder cannot adopt the memory. */
  async resize(dir: string, resize: () => Promise<unknown>) {
    await resize()
    await stopHolder(dir)
  },
}

async function search(dist: URL, seed: number, chosen = Object.values(events)) {
  const entry = new URL('ringspun.js', dist).href
  const dir = sharedDirectory()
  const shape = { nodes: 3, threads: 0, partitions: 8, conflicts: 'last-write-wins' }
  const options = { ...shape, dir, shared: { lingerMs: 0 }, timeout: 60_000 }
  const open = async (memory: number) => {
    const opener: typeof Cluster = (await import(entry)).Cluster
    const opened = await opener.open({ ...options, memory, log: () => {} })
    onTestFinished(() => opened.close())
    return opened
  }
  const [floors, issued, control] = [words(2 * keys.length), words(2 * keys.length), words(3)]
  const random = seededRandom(seed)
  const writes = writesOf(await open(16 << 20), floors, issued, random)
  const readers = [true, false].map((isBlocking) => {
    const workerData = { entry, options, floors, issued, control, isBlocking }
    const reader = new Worker(new URL('./handover-reader.mjs', import.meta.url), { workerData })
    onTestFinished(async () => void (await reader.terminate()))
    return reader
  })
  const messages = () => Promise.all(readers.map(async (reader) => (await once(reader, 'message'))[0]))
  await messages()
  const run = async (some: (() => Promise<void>)[]) => {
    for (const write of some) {
      await write()
      const before = control.slice()
      await until('both readers have read', () => [1, 2].every((at) => control[at] > before[at] + 1))
    }
  }
  const mixture = () => run([...shuffled(Object.values(writes), random), writes.put, writes.set])
  for (const [at, event] of shuffled(chosen, random).entries()) {
    if (at % 2 === 0) Atomics.store(control, 0, 0)
    await mixture()
    Atomics.store(control, 0, 1)
    await run([writes.put, writes.set])
    const holder = holderOf(dir)
    await Promise.all([event(dir, () => open(24 << 20)), mixture()])
    await nextHolder(dir, holder)
    await mixture()
  }
  Atomics.store(control, 0, 2)
  const results = await messages()
  return { faults: results.flatMap(({ faults }) => faults), counts: results.map(({ counts }) => counts) }
}

describe.runIf(process.platform === 'linux')('across changes of holder', { timeout: 300_000 }, () => {
  test.each([...seeds(1, 1), ...freshSeeds(1)])(
    'no read misses an acknowledged write (seed %i)',
    async (seed) => {
      const { faults, counts } = await search(new URL('../../dist/', import.meta.url), seed)
      expect(faults).toEqual([])
      for (const answered of counts) expect(Object.keys(answered)).toHaveLength(4)
    },
  )

  test('the search finds stale reads if a holder fences its predecessor after its first requests', async () => {
    const dist = copyBuild(temporary())
    const program = join(dist, 'holder-rest.cjs')
    const [code, fence] = [readFileSync(program, 'utf8'), 'this.directory?.fencePredecessor()']
    expect(code.includes(fence)).toBe(true)
    writeFileSync(program, code.replaceAll(fence, `globalThis.setTimeout(() => ${fence}, 20_000)`))
    const { faults } = await search(pathToFileURL(`${dist}/`), 1, [events.resize])
    expect(faults.join('\n')).toMatch(/^cache\.peek /m)
    expect(faults.join('\n')).toMatch(/^getSync /m)
  })
})
