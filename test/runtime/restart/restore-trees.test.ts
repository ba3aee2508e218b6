// Tests hash trees across restarts. The stored trees must match the rows after any sequence of puts, volatile
// puts, changes of n, deletions, evictions, flushes, and crashes of the thread or the process.

import { expect, test } from 'vitest'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Key } from '../../../dist/base/units.js'
import { createRing } from '../../../dist/core/ring/ring.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import type { Journal } from '../../../dist/runtime/commit/journal.js'
import { Trees } from '../../../dist/runtime/commit/trees.js'
import type { NodeObjects } from '../../../dist/runtime/node-objects.js'
import type { NodePorts, NodeStorage } from '../../../dist/runtime/ports.js'
import { restoreRedo } from '../../../dist/runtime/restart/replay-log.js'
import { restoreTrees } from '../../../dist/runtime/restart/restore-trees.js'
import { Router } from '../../../dist/runtime/router.js'
import { openStorageEngine } from '../../../dist/runtime/storage-engine.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { createMemoryStore, type MemoryStore } from '../../../dist/storage/memory-store.js'
import { keyOfRow, objectRow } from '../../../dist/storage/row-keys.js'
import type { Done, Row, Store } from '../../../dist/storage/store.js'
import { unsoundRow } from '../../../dist/storage/tree-rows.js'
import { runs, seeds } from '../../support/runs.js'
import { handDriven, key } from '../hand-driven.js'

const partitions = 4
const ring = createRing({ epoch: 1, partitions, copies: 1, nodes: [1], hash: 'halfsip', seed: [1, 2] })
const memoryBytes = 256 * 1024

/** Every four keys share a hash. */
function hashOf(name: string): number {
  return Math.imul(((Number(name.slice(1)) >>> 2) + 1) * 3, 0x9e37_79b1) >>> 0
}

const hashOfKey = (of: Key) => hashOf(of.slice(of.lastIndexOf('k')))

class Story {
  disk: MemoryStore
  memory: ObjectBuffer
  trees = new Trees(partitions)
  private bytes = createObjectBuffer(memoryBytes)
  private journal!: Journal
  private objects!: NodeObjects
  private router!: Router
  private now = 1_000
  private life = 0
  private sequence = 0
  private stamp = 0
  private jobs: (() => void)[] = []
  private readonly answers: (() => void)[] = []

  constructor(isComplete: boolean) {
    this.disk = createMemoryStore((task) => void this.answers.push(task))
    this.memory = new ObjectBuffer(this.bytes)
    this.memory.isLogRestored = true
    this.memory.hasAllRows = isComplete
    this.begin(true)
  }

  private begin(logged: boolean): void {
    const { ports, storage } = handDriven()
    const { memory, trees } = this
    this.sequence += 100_000
    const own: NodeStorage = {
      ...storage,
      memory,
      trees,
      store: this.port(),
      sequence: this.sequence,
      logged,
    }
    const all: NodePorts = { ...ports, now: () => this.now, wall: () => this.now, storage: own }
    this.router = new Router(all)
    const context = { router: this.router, cluster: { knownRing: ring }, isCatchingUp: () => false }
    const engine = openStorageEngine(all, own, { ...context, lacking: () => [] })
    this.journal = engine.journal
    this.objects = engine.objects
  }

  /** Returns a store that queues the disk jobs of this incarnation. `run` executes them. */
  private port(): Store {
    const { life, disk } = this
    const later = (job: (done: Done) => void, done: Done) =>
      void this.jobs.push(() => job((error) => (life === this.life ? done(error) : undefined)))
    return {
      commit: (writes, level, done) => {
        const copies = writes.map(({ row, value }) => ({ row, value: value && Uint8Array.from(value) }))
        later((answer) => disk.commit(copies, level, answer), done)
      },
      deleteRange: (from, to, done) => later((answer) => disk.deleteRange(from, to, answer), done),
      read: (rows, done) => disk.read(rows, done),
      walk: (after, before, limit, done) => disk.walk(after, before, limit, done),
      close: (done) => disk.close(done),
    }
  }

  private answer(): void {
    for (let task = this.answers.shift(); task !== undefined; task = this.answers.shift()) task()
  }

  run(count: number): void {
    for (let i = 0; i < count && this.jobs.length > 0; i++) {
      this.jobs.shift()?.()
      this.answer()
    }
  }

  pass(ms: number): void {
    this.now += ms
    this.journal.pump()
  }

  /** Reads the row first, as the dispatcher does for a key that may not be in memory. */
  private fetch(name: string): void {
    const { memory, objects } = this
    const hash = hashOf(name)
    this.router.gather()
    objects.fetched = undefined
    if (memory.hasAllRows || memory.has(key(name), hash) || this.journal.isDeleted(key(name))) return
    objects.fetched = new Map([
      [key(name), this.disk.peek(objectRow(this.trees.partitionOf(hash), key(name)))],
    ])
  }

  put(name: string, size: number, volatile: boolean, copies: number): void {
    if (this.memory.unflushedBytes > this.memory.capacityBytes / 3) return
    this.fetch(name)
    const hash = hashOf(name)
    const dot = { actor: 1, counter: ++this.stamp }
    const encoding = withMode(1, 'last-write-wins', volatile, copies)
    const value = Buffer.alloc(size, this.stamp)
    const sibling = { dot, stamp: this.stamp, expires: 0, deleted: false, encoding, value }
    const object = encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hash)
    this.objects.putEncoded(this.trees.partitionOf(hash), key(name), hash, object, 'os', volatile)
  }

  remove(name: string): void {
    this.fetch(name)
    const hash = hashOf(name)
    if (this.objects.locate(key(name), hash) === undefined) return
    this.objects.delete(this.trees.partitionOf(hash), key(name), hash)
  }

  flush(): void {
    this.journal.barrier(this.now, () => {}, true)
    this.journal.pump()
  }

  /** Crashes and restarts. The first `jobs` pending disk jobs still run. */
  end(kind: 'thread' | 'process', jobs: number): void {
    for (const job of this.jobs.slice(0, jobs)) job()
    this.life++
    this.jobs = []
    this.answers.length = 0
    this.disk = this.disk.crash('process')
    if (kind === 'process') this.bytes = createObjectBuffer(memoryBytes)
    const memory = new ObjectBuffer(this.bytes)
    if (kind === 'thread') memory.adopt(() => true)
    this.memory = memory
    const partitionOf = (hash: number) => this.trees.partitionOf(hash)
    restoreRedo({ store: this.disk, memory, partitionOf }, () => {})
    this.answer()
    if (kind === 'process') memory.hasAllRows = false
    this.trees = new Trees(partitions)
    const sources = {
      store: this.disk,
      hashOf: hashOfKey,
      rescan: 'unsound',
      memory,
    } as const
    restoreTrees(this.trees, sources, () => {})
    this.answer()
    this.begin(kind === 'process')
  }

  private get rows(): readonly Row[] {
    let found: readonly Row[] = []
    this.disk.walk('o', 'p', 1_000_000, (_error, rows) => {
      found = rows
    })
    this.answer()
    return found
  }

  /** Completes all jobs, and expects that the trees match the rows. */
  check(): void {
    do {
      this.run(Number.MAX_SAFE_INTEGER)
      this.pass(30)
    } while (this.jobs.length > 0)
    const expected = new Trees(partitions)
    for (const { row, value } of this.rows) expected.restoreRow(hashOfKey(keyOfRow(row)), value)
    const [is, shall] = [this.trees.storedTrees(), expected.storedTrees()]
    for (const slot of new Set([...is.keys(), ...shall.keys()])) {
      // The next incarnation rescans leaves that are in doubt.
      if (this.trees.sum(slot & 0xffff, 1).length === 0) continue
      const words = (of: typeof is) => of.get(slot)?.toWords() ?? new Uint32Array(2 * expected.leaves)
      expect(words(is), `slot ${slot}`).toEqual(words(shall))
    }
  }
}

test('a partition that becomes unsound while its old mark is deleted stays marked', () => {
  const trees = new Trees(partitions)
  trees.rewrite([unsoundRow(1)])
  trees.markUnsound(1)
  const marks = trees.rowsOf(1, []).filter(({ row }) => row === unsoundRow(1))
  expect(marks.at(-1)?.value).toBeDefined()
})

test('memory-only objects are restored a page at a time, because there may be millions', () => {
  const memory = new ObjectBuffer(createObjectBuffer(4 * 1024 * 1024))
  for (let i = 0; i < 5_000; i++) {
    const [dot, hash] = [{ actor: 1, counter: i + 1 }, hashOf(`k${i}`)]
    const encoding = withMode(1, 'last-write-wins', true, 3)
    const sibling = { dot, stamp: i + 1, expires: 0, deleted: false, encoding, value: Buffer.alloc(9) }
    const object = encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hash)
    memory.put(key(`k${i}`), hash, object, 'volatile')
  }
  const answers: (() => void)[] = []
  const store = createMemoryStore((task) => void answers.push(task))
  const restored: number[] = []
  const read = store.read.bind(store)
  store.read = (rows, done) => {
    restored.push(0)
    read(rows, done)
  }
  const noting = {
    eachEntry: memory.eachEntry.bind(memory),
    correctStaleRow: () => void restored.push((restored.pop() as number) + 1),
  }
  let isDone = false
  const sources = {
    store,
    hashOf: hashOfKey,
    rescan: 'unsound',
    memory: noting,
  } as const
  restoreTrees(new Trees(partitions), sources, () => {
    isDone = true
  })
  for (let answer = answers.shift(); answer !== undefined; answer = answers.shift()) answer()
  expect(isDone).toBe(true)
  expect(restored.reduce((sum, count) => sum + count, 0)).toBe(5_000)
  expect(Math.max(...restored)).toBeLessThanOrEqual(2_048)
})

function step(story: Story, random: Random): void {
  const name = `k${randomBelow(random, 1_500)}`
  const what = randomBelow(random, 100)
  if (what < 60) {
    const size = randomBelow(random, 300) === 0 ? 17_000 : randomBelow(random, 400)
    story.put(name, size, randomBelow(random, 3) === 0, 1 + randomBelow(random, 3))
  } else if (what < 68) story.remove(name)
  else if (what < 85) story.pass(randomBelow(random, 600))
  else if (what < 96) story.run(randomBelow(random, 4))
  else if (what < 98) story.flush()
  else if (what < 99) story.check()
  else if (randomBelow(random, 3) === 0)
    story.end(randomBelow(random, 2) === 0 ? 'thread' : 'process', randomBelow(random, 3))
}

const steps = Math.max(2_000, runs(5_000))

test.each(seeds(1, 24))('the stored trees match the rows (%i)', (seed) => {
  const random = seededRandom(seed)
  const story = new Story(randomBelow(random, 2) === 0)
  for (let i = 0; i < steps; i++) step(story, random)
  story.flush()
  story.check()
})
