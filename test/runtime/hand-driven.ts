// A manually driven environment for a journal, pending reads or a whole dispatcher. The store completes an
// operation only when the test says so, and the clock moves only when the test moves it.

import { seededRandom } from '../../dist/base/random.js'
import type { Key, Millis } from '../../dist/base/units.js'
import { ListMemory } from '../../dist/core/indexing/list-memory.js'
import { createListMemory } from '../../dist/core/indexing/list-view.js'
import type { Envelope } from '../../dist/core/protocol/envelope.js'
import type { JournalHooks } from '../../dist/runtime/commit/journal.js'
import { Trees } from '../../dist/runtime/commit/trees.js'
import { DerivedRows } from '../../dist/runtime/derived/derived-rows.js'
import { ShadowedValues } from '../../dist/runtime/key-stats/shadowed-values.js'
import type { HighWater, IncarnationInfo, NodePorts, NodeStorage } from '../../dist/runtime/ports.js'
import { createDeciderTable, DeciderTable } from '../../dist/runtime/shared/decider-table.js'
import { createGenerations, Generations } from '../../dist/runtime/shared/generations.js'
import { createServingTable, ServingEntries, ServingTable } from '../../dist/runtime/shared/serving-table.js'
import { createObjectBuffer } from '../../dist/storage/buffer/layout.js'
import type { Lifetimes } from '../../dist/storage/buffer/live-entries.js'
import { ObjectBuffer } from '../../dist/storage/buffer/object-buffer.js'
import type { CommitLevel, Done, Row, RowKey, Store, Write } from '../../dist/storage/store.js'

export interface PendingCommit {
  readonly writes: readonly Write[]
  readonly level: CommitLevel
  /** Completes the commit. Its writes are applied unless an error is given. */
  readonly end: (error?: Error) => void
}

export interface PendingRead {
  readonly rows: readonly RowKey[]
  /** Completes the read with the stored values, or with the given substitutes or error. */
  readonly end: (damaged?: ReadonlyMap<RowKey, Error | Uint8Array>, error?: Error) => void
}

export class HandDrivenStore implements Store {
  readonly rows = new Map<RowKey, Uint8Array>()
  readonly commits: PendingCommit[] = []
  readonly deletions: {
    readonly from: RowKey
    readonly to: RowKey
    readonly end: (error?: Error) => void
  }[] = []
  readonly reads: PendingRead[] = []
  readonly walks: {
    readonly after: RowKey
    readonly before: RowKey
    readonly end: (error?: Error) => void
  }[] = []

  commit(writes: readonly Write[], level: CommitLevel, done: Done): void {
    const copy = writes.map(({ row, value }) => ({ row, value: value && Uint8Array.from(value) }))
    this.commits.push({
      writes: copy,
      level,
      end: (error) => {
        if (error === undefined) {
          for (const { row, value } of copy) {
            if (value === undefined) this.rows.delete(row)
            else this.rows.set(row, value)
          }
        }
        done(error)
      },
    })
  }

  read(
    rows: readonly RowKey[],
    done: (error: Error | undefined, values: readonly (Uint8Array | Error | undefined)[]) => void,
  ): void {
    const end: PendingRead['end'] = (damaged, error) =>
      done(error, error === undefined ? rows.map((row) => damaged?.get(row) ?? this.rows.get(row)) : [])
    this.reads.push({ rows, end })
  }

  walk(
    after: RowKey,
    before: RowKey,
    limit: number,
    done: (error: Error | undefined, rows: readonly Row[]) => void,
  ): void {
    const end = (error?: Error) => {
      const found = [...this.rows]
        .filter(([row]) => row > after && row < before)
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .slice(0, limit)
      done(error, error === undefined ? found.map(([row, value]) => ({ row, value })) : [])
    }
    this.walks.push({ after, before, end })
  }

  deleteRange(from: RowKey, to: RowKey, done: Done): void {
    const end = (error?: Error) => {
      if (error === undefined)
        for (const row of this.rows.keys()) if (row >= from && row < to) this.rows.delete(row)
      done(error)
    }
    this.deletions.push({ from, to, end })
  }

  close(done: Done): void {
    done(undefined)
  }

  nextCommit(): PendingCommit {
    const commit = this.commits.shift()
    if (commit === undefined) throw new Error('no commit is in progress')
    return commit
  }

  nextRead(): PendingRead {
    const read = this.reads.shift()
    if (read === undefined) throw new Error('no read is in progress')
    return read
  }
}

/** Keeps derived rows out of the batches, because some tests store bytes that are not encoded objects. */
class UnwrittenDerivedRows extends DerivedRows {
  override get hasWrites(): boolean {
    return false
  }

  override write(): void {}
}

/** The hooks of a journal that runs without the rest of a node. */
export const journalHooks: JournalHooks = {
  release: () => {},
  partitionOf: () => 0,
  lacksSince: () => undefined,
  followers: () => [],
  lastRows: () => [],
}

export interface HandDriven {
  readonly ports: NodePorts
  readonly storage: NodeStorage
  readonly store: HandDrivenStore
  readonly memory: ObjectBuffer
  readonly clock: { now: Millis; wall: Millis }
  /** The messages that left the thread, in order. */
  readonly posted: Envelope[]
  readonly outside: Envelope[]
  readonly fatal: Error[]
  /** The batch numbers written to the high-water mark. */
  readonly marks: number[]
  wakes: number
}

export function handDriven(
  options: {
    readonly complete?: boolean
    readonly life?: Partial<IncarnationInfo>
    readonly memoryBytes?: number
    readonly lifetimes?: Lifetimes
  } = {},
): HandDriven {
  const store = new HandDrivenStore()
  const memory = new ObjectBuffer(createObjectBuffer(options.memoryBytes ?? 1024 * 1024), options.lifetimes)
  memory.hasAllRows = options.complete ?? true
  const clock = { now: 1_000, wall: 1_700_000_000_000 }
  const posted: Envelope[] = []
  const outside: Envelope[] = []
  const fatal: Error[] = []
  const marks: number[] = []
  const highWater: HighWater = { note: (_incarnation, sequence) => void marks.push(sequence) }
  const storage: NodeStorage = {
    memory,
    store,
    highWater,
    trees: new Trees(16),
    derived: new UnwrittenDerivedRows(memory, 16),
    shadowed: new ShadowedValues(),
    lists: new ListMemory(createListMemory(0)),
    sequence: 10,
    logged: true,
  }
  const ports: NodePorts = {
    thread: 1,
    now: () => clock.now,
    wall: () => clock.wall,
    random: seededRandom(1),
    post: (envelope) => {
      posted.push(envelope)
      return 'sent'
    },
    outside: (envelope) => void outside.push(envelope),
    wake: () => {
      driven.wakes++
    },
    fatal: (error) => void fatal.push(error),
    incarnationInfo: { incarnation: 77, stampFloor: 0, catchUp: undefined, ...options.life },
    storage,
    corruptionFound: () => {},
    generations: new Generations(createGenerations()),
    homes: { has: () => false, keeps: () => false },
    keepers: { hasHintsBeside: () => false },
    logShifts: { shiftOrigin: Number.POSITIVE_INFINITY, isRecovering: () => false },
    latestStamp: () => 0,
    publishStamp: () => {},
    serving: new ServingEntries(new ServingTable(createServingTable(16), 16), 1, 1),
    viewReceived: () => {},
    deciders: new DeciderTable(createDeciderTable(16)),
    antiEntropyEveryMs: 0,
    transitMsMax: 60_000,
    reapAfterMs: 0,
    peers: () => [0, 3, 4],
  }
  const driven: HandDriven = { ports, storage, store, memory, clock, posted, outside, fatal, marks, wakes: 0 }
  return driven
}

export function key(text: string): Key {
  return `test\0${text}` as Key
}
