// A node without actors, for testing its journal, memory and log across thread crashes, process crashes and
// power failures. The test drives the disk's jobs manually. The model records all versions of each key in
// order, and the last version that must survive each kind of failure.

import type { Key } from '../../../dist/base/units.js'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { isVolatile, withMode } from '../../../dist/core/versions/mode.js'
import { decodeVerified, encodeObject } from '../../../dist/core/versions/object-codec.js'
import { Journal } from '../../../dist/runtime/commit/journal.js'
import { Trees } from '../../../dist/runtime/commit/trees.js'
import type { NodePorts } from '../../../dist/runtime/ports.js'
import { restoreRedo } from '../../../dist/runtime/restart/replay-log.js'
import { createObjectBuffer } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { createMemoryStore, type MemoryStore } from '../../../dist/storage/memory-store.js'
import { decodeMeta, type Meta, metaRow } from '../../../dist/storage/meta.js'
import { readRedo, redoBounds } from '../../../dist/storage/redo-log/redo-record.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import type { CommitLevel, Done, Row, Store } from '../../../dist/storage/store.js'
import { handDriven, journalHooks, key } from '../hand-driven.js'

/** `os` survives a process crash, and `disk` also survives a power failure. */
type Kept = 'os' | 'disk'

interface Versions {
  /** `undefined` stands for a deletion, or for the state before the first write. */
  readonly all: (string | undefined)[]
  readonly kept: Record<Kept, number>
  volatileNow: boolean
}

export type End = 'thread' | 'process' | 'power' | 'close'

export class RedoModel {
  disk: MemoryStore
  memory: ObjectBuffer
  private bytes: SharedArrayBuffer
  journal!: Journal
  now = 1_000
  private life = 0
  private jobs: (() => void)[] = []
  private readonly answers: (() => void)[] = []
  private readonly versions = new Map<string, Versions>()
  private readonly waiting = new Map<Envelope, () => void>()
  private sequence = 0
  /** The numbers of the batches that this incarnation has committed. */
  private marks: readonly number[] = []
  /** The last version number used for any key. Numbers are never reused. */
  private last = 0

  constructor(memoryBytes: number) {
    this.disk = createMemoryStore((task) => void this.answers.push(task))
    this.bytes = createObjectBuffer(memoryBytes)
    this.memory = new ObjectBuffer(this.bytes)
    this.memory.isLogRestored = true
    this.begin(true)
  }

  private of(name: string): Versions {
    const known = this.versions.get(name)
    if (known !== undefined) return known
    const versions = { all: [undefined], kept: { os: 0, disk: 0 }, volatileNow: false }
    this.versions.set(name, versions)
    return versions
  }

  get names(): readonly string[] {
    return [...this.versions.keys()]
  }

  /** Returns a store that queues the disk jobs of this incarnation. `run` executes and completes them. */
  private port(): Store {
    const life = this.life
    const inTurn = (job: (done: Done) => void, done: Done) => {
      this.jobs.push(() => {
        job((error) => {
          if (life === this.life) done(error)
        })
      })
    }
    return {
      commit: (writes, level, done) => {
        const copies = writes.map(({ row, value }) => ({ row, value: value && Uint8Array.from(value) }))
        inTurn((answer) => this.disk.commit(copies, level, answer), done)
      },
      deleteRange: (from, to, done) => inTurn((answer) => this.disk.deleteRange(from, to, answer), done),
      read: (rows, done) => this.disk.read(rows, done),
      walk: (after, before, limit, done) => this.disk.walk(after, before, limit, done),
      close: (done) => this.disk.close(done),
    }
  }

  private begin(logged: boolean): void {
    const { ports, storage, marks } = handDriven()
    const own: NodePorts = { ...ports, now: () => this.now, wall: () => this.now, fatal: () => {} }
    // The last batch may still have been in progress.
    this.sequence = Math.max(this.sequence, ...this.marks) + 2
    this.marks = marks
    this.journal = new Journal(
      own,
      {
        ...storage,
        memory: this.memory,
        store: this.port(),
        trees: new Trees(16),
        sequence: this.sequence,
        logged,
      },
      { ...journalHooks, release: (envelope) => this.waiting.get(envelope)?.(), partitionOf: () => 0 },
    )
  }

  /** Writes a version, unless the node would refuse it. */
  write(name: string, size: number, level: CommitLevel | 'memory', ofMemory = false): void {
    const { memory, journal } = this
    const versions = this.of(name)
    const value = `${name} ${++this.last} `.padEnd(size, '.')
    const encoded = objectOf(value, hashOf(name), ofMemory)
    if (encoded.length > memory.objectBytesMax || memory.unflushedBytes > memory.capacityBytes / 2) return
    if (!memory.put(key(name), hashOf(name), encoded, ofMemory ? 'volatile' : 'unflushed')) return
    versions.all.push(value)
    versions.volatileNow = ofMemory
    if (ofMemory) return
    journal.write(key(name), hashOf(name), encoded, level)
    if (level !== 'memory') this.promise(name, level)
  }

  remove(name: string): void {
    const versions = this.of(name)
    this.journal.delete(0, key(name))
    this.memory.remove(key(name), hashOf(name))
    versions.all.push(undefined)
    versions.volatileNow = false
    this.promise(name, 'disk')
  }

  /** Makes the current version durable, as a repeated replication request at a higher level would. */
  persist(name: string, level: CommitLevel): void {
    const { all, volatileNow } = this.of(name)
    if (volatileNow || all.at(-1) === undefined) return
    this.journal.persist(level)
    this.promise(name, level)
  }

  /** Notes that the newest version must survive, once it is durable. */
  private promise(name: string, level: CommitLevel): void {
    const { kept, all } = this.of(name)
    const at = all.length - 1
    const envelope = envelopeOf()
    this.waiting.set(envelope, () => {
      kept.os = Math.max(kept.os, at)
      if (level === 'disk') kept.disk = Math.max(kept.disk, at)
    })
    this.journal.gate(level, envelope, envelopeOf())
  }

  pass(ms: number): void {
    this.now += ms
    this.journal.pump()
  }

  /** Executes and completes up to `count` disk jobs. */
  run(count: number): void {
    for (let i = 0; i < count && this.jobs.length > 0; i++) {
      this.jobs.shift()?.()
      this.answer()
    }
  }

  private answer(): void {
    for (let task = this.answers.shift(); task !== undefined; task = this.answers.shift()) task()
  }

  /** Runs until no job is left. */
  settle(): void {
    for (let i = 0; i < 10_000; i++) {
      this.run(Number.MAX_SAFE_INTEGER)
      const due = this.journal.nextDue()
      if (due === undefined) return
      this.now = Math.max(this.now, due)
      this.journal.pump()
    }
    throw new Error('does not come to rest')
  }

  /** Flushes as if it were due. */
  flush(): void {
    this.journal.barrier(this.now, () => {}, true)
    this.journal.pump()
  }

  /**
   * Ends this incarnation and starts the next. If memory is lost, the new buffer has `memoryBytes`. The first
   * `jobs` pending disk jobs still run. `restarts` is the number of further incarnations that die before they
   * have replayed the log.
   */
  end(kind: End, memoryBytes: number, jobs: number, keep = 0, restarts = 0): void {
    if (kind === 'close') this.close()
    for (const job of this.jobs.slice(0, jobs)) job()
    this.life++
    this.jobs = []
    this.answers.length = 0
    if (kind !== 'close') this.disk = this.disk.crash(kind === 'power' ? 'power' : 'process', keep)
    if (kind !== 'thread') this.bytes = createObjectBuffer(memoryBytes)
    let isAdopted = kind === 'thread'
    for (let i = restarts; i >= 0; i--) {
      this.memory = new ObjectBuffer(this.bytes)
      if (isAdopted) this.memory.adopt(() => true)
      isAdopted = true
      restoreRedo({ store: this.disk, memory: this.memory, partitionOf: () => 0 }, () => {})
      if (i === 0) this.answer()
      else {
        // Crash somewhere between the first page and the last row of the replay.
        for (let step = 0; step < i % 3; step++) this.answers.shift()?.()
        this.answers.length = 0
      }
    }
    this.begin(kind !== 'thread' && restarts === 0)
    for (const [name, versions] of this.versions) this.settleOn(name, versions, kind)
  }

  private close(): void {
    let isClosed = false
    this.journal.drain((error) => {
      isClosed = error === undefined
    })
    this.settle()
    if (!isClosed) throw new Error('was not closed')
    if (!this.meta.clean) throw new Error('is not clean')
    if (this.logRows.length > 0) throw new Error('a log was left')
    for (const { kept, all, volatileNow } of this.versions.values()) {
      // A volatile version need not survive, and the version that it replaced may or may not.
      if (!volatileNow) kept.os = all.length - 1
    }
  }

  get meta(): Meta {
    return decodeMeta(this.disk.peek(metaRow) as Uint8Array)
  }

  get logRows(): readonly Row[] {
    let found: readonly Row[] = []
    const asked = this.answers.splice(0)
    this.disk.walk(redoBounds.after, redoBounds.before, 1_000_000, (_error, rows) => {
      found = rows
    })
    this.answer()
    this.answers.push(...asked)
    return found
  }

  /** The last record of each key in the log; undefined for a deletion. */
  private logged(): ReadonlyMap<Key, Uint8Array | undefined> {
    const newest = new Map<Key, Uint8Array | undefined>()
    for (const { value } of [...this.logRows].reverse()) {
      readRedo(value, {
        object: (of, _hash, bytes) => {
          if (isVolatile(decodeVerified(bytes))) throw new Error(`${of} was logged`)
          if (!newest.has(of)) newest.set(of, bytes)
        },
        settled(of) {
          if (!newest.has(of)) newest.set(of, undefined)
        },
      })
    }
    return newest
  }

  /** Throws when the log has an older version than the row, or a volatile one. */
  checkStore(): void {
    for (const [of, bytes] of this.logged()) {
      const row = this.disk.peek(objectRow(0, of))
      if (row !== undefined && bytes !== undefined && numberOf(row) > numberOf(bytes))
        throw new Error(`the log of ${of} is older than its row`)
    }
  }

  /** Returns the value that the node would serve: from memory, or else from the row. */
  look(name: string): string | undefined {
    const bytes =
      this.memory.peek(key(name), hashOf(name)) ??
      (this.journal.isDeleted(key(name)) ? undefined : this.disk.peek(objectRow(0, key(name))))
    return bytes && textOf(bytes)
  }

  /**
   * Throws if the last incarnation left an unknown version, or one older than the version that had to
   * survive.
   */
  private settleOn(name: string, versions: Versions, kind: End): void {
    const found = this.look(name)
    const { all, kept, volatileNow } = versions
    const at = all.lastIndexOf(found)
    // The death of a thread loses nothing in memory; only an uncommitted deletion may be undone.
    const newest = all.length - 1
    const least =
      kind === 'thread' && all[newest] !== undefined && !volatileNow
        ? newest
        : kept[kind === 'power' ? 'disk' : 'os']
    if (at < least) throw new Error(`${name}: after ${kind} ${found} is back, promised was ${all[least]}`)
    all.length = at + 1
    if (kind === 'process') kept.os = at
    if (kind === 'power' || kind === 'close') kept.os = kept.disk = at
    kept.os = Math.min(kept.os, at)
    kept.disk = Math.min(kept.disk, at)
  }

  /** Throws if both rows and log are older than the version that must survive a process crash. */
  checkPromised(): void {
    const logged = this.logged()
    for (const [name, { all, kept }] of this.versions) {
      const bytes = logged.get(key(name)) ?? this.disk.peek(objectRow(0, key(name)))
      const found = bytes && textOf(bytes)
      if (all.lastIndexOf(found) < kept.os) throw new Error(`${found} is on disk, promised ${all[kept.os]}`)
    }
  }

  /** Throws if the running node does not serve the newest version. */
  check(): void {
    for (const [name, { all, volatileNow }] of this.versions) {
      const found = this.look(name)
      if (!volatileNow && found !== all.at(-1)) throw new Error(`${name}: ${found}, not ${all.at(-1)}`)
    }
  }
}

const self = singleAddress('host', 1)

function envelopeOf(): Envelope {
  return { to: self, from: self, request: 0, deadline: 0, message: { type: 'catch-up-due' } }
}

export function hashOf(name: string): number {
  // Mix all characters, because a flush sorts by the leading bits of the hash.
  return [...name].reduce((hash, each) => Math.imul(hash ^ each.charCodeAt(0), 0x9e3779b1) >>> 0, 7)
}

export function objectOf(value: string, hash: number, ofMemory = false): Uint8Array {
  const dot = { actor: 1, counter: 1 }
  const sibling = {
    dot,
    stamp: 1,
    expires: 0,
    deleted: false,
    encoding: withMode(1, 'last-write-wins', ofMemory, 3),
    value: Buffer.from(value),
  }
  return encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hash)
}

function numberOf(bytes: Uint8Array): number {
  return Number(textOf(bytes).split(' ')[1])
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(decodeVerified(bytes).siblings[0]?.value ?? []).toString()
}
