// The disk of a simulated node. It can be slow, stalled or full, fail all writes until the store is reopened,
// or return errors and flipped bits on reads. Each incarnation of a node gets a new FaultyDisk over the same
// underlying store. The faults belong to the node, and persist across its restarts.
//
// To add a disk fault, add a field to `DiskFaults`, implement its effect here, and add a case to
// `Nemesis.onDisk`.

import { isBytes } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { type Random, randomBelow } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { CommitLevel, Done, Row, RowKey, Store, Write } from '../../storage/store.js'

/** The time at which each fault ends, or 0 if there is no such fault. */
export interface DiskFaults {
  slowUntil: Millis
  slowMs: Millis
  stalledUntil: Millis
  failingUntil: Millis
  fullUntil: Millis
  rottenUntil: Millis
}

export function noDiskFaults(): DiskFaults {
  return { slowUntil: 0, slowMs: 0, stalledUntil: 0, failingUntil: 0, fullUntil: 0, rottenUntil: 0 }
}

export interface DiskPorts {
  readonly random: Random
  now(): Millis
  schedule(delay: Millis, run: () => void): void
  /** Whether the node's incarnation has ended, after which it receives no more callbacks. */
  isOver(): boolean
  /** The maximum duration of a commit on a healthy disk. */
  readonly commitMsMax: Millis
  /** An extra delay per page of objects, throughout the run, to model a very large store or slow machine. */
  readonly pageMs?: Millis | undefined
}

/** Only object rows are corrupted, because a hint has no second copy from which it could be repaired. */
const objectRows = 'o'
const rotChance = 0.5

export class FaultyDisk implements Store {
  private failed: string | undefined
  /** When the last pending commit takes effect. Commits stay in order. */
  private busyUntil: Millis = 0

  constructor(
    private readonly inner: Store,
    private readonly faults: DiskFaults,
    private readonly ports: DiskPorts,
  ) {}

  commit(writes: readonly Write[], level: CommitLevel, done: Done): void {
    this.change(done, (at, respond) => this.inner.commit(writes, at === 'failing' ? 'os' : level, respond))
  }

  private change(done: Done, change: (at: 'failing' | 'well', respond: Done) => void): void {
    const now = this.ports.now()
    const { faults } = this
    const respond = this.delayed(done)
    if (this.failed === undefined && now < faults.fullUntil) this.failed = 'ENOSPC'
    else if (this.failed === undefined && now < faults.failingUntil) {
      this.failed = 'EIO'
      // A failed commit may still have reached the disk.
      if (this.ports.random() < 0.5) return change('failing', () => respond(this.failure()))
    }
    if (this.failed !== undefined) this.ports.schedule(0, () => respond(this.failure()))
    else this.inTurn(() => change('well', respond))
  }

  /**
   * Applies a change at some time between the call and its completion. A node that dies in between cannot
   * know whether the change took effect.
   */
  private inTurn(change: () => void): void {
    const { ports } = this
    const now = ports.now()
    this.busyUntil = Math.max(this.busyUntil, now + ports.commitMsMax * ports.random())
    ports.schedule(this.busyUntil - now, change)
  }

  deleteRange(from: RowKey, to: RowKey, done: Done): void {
    this.change(done, (_at, respond) => this.inner.deleteRange(from, to, respond))
  }

  private failure(): RingspunError {
    const reason = `injected: ${this.failed}`
    return new RingspunError('storage-failed', reason, { reason })
  }

  read(
    rows: readonly RowKey[],
    done: (error: Error | undefined, values: readonly (Uint8Array | Error | undefined)[]) => void,
  ): void {
    const respond = this.delayed(done)
    this.inner.read(rows, (error, values) => {
      if (!this.isRotten) return respond(error, values)
      const seen = values.map((value, at) =>
        isBytes(value) ? this.corrupt(rows[at] as RowKey, value) : value,
      )
      respond(error, seen)
    })
  }

  walk(
    after: RowKey,
    before: RowKey,
    limit: number,
    done: (error: Error | undefined, rows: readonly Row[]) => void,
    backwards?: boolean,
  ): void {
    const respond = this.delayed(done, after.startsWith(objectRows) ? this.ports.pageMs : 0)
    const read: typeof done = (error, rows) => {
      if (!this.isRotten) return respond(error, rows)
      const seen: Row[] = []
      for (const { row, value } of rows) {
        const corrupted = this.corrupt(row, value)
        if (corrupted instanceof Error) return respond(corrupted, [])
        seen.push({ row, value: corrupted })
      }
      respond(error, seen)
    }
    this.inner.walk(after, before, limit, read, backwards)
  }

  close(done: Done): void {
    this.inner.close(done)
  }

  private get isRotten(): boolean {
    return this.ports.now() < this.faults.rottenUntil
  }

  private corrupt(row: RowKey, value: Uint8Array): Uint8Array | Error {
    const { random } = this.ports
    if (!row.startsWith(objectRows) || value.length === 0 || random() >= rotChance) return value
    if (random() < 0.3) return new RingspunError('storage-failed', 'injected: EIO', { reason: 'EIO' })
    const seen = new Uint8Array(value)
    const at = randomBelow(random, seen.length)
    seen[at] = (seen[at] as number) ^ (1 << randomBelow(random, 8))
    return seen
  }

  /** Wraps a callback so that the disk's faults delay it. */
  private delayed<A extends unknown[]>(
    done: (...respond: A) => void,
    extraMs: Millis = 0,
  ): (...respond: A) => void {
    const { faults, ports } = this
    const now = ports.now()
    let delay = 0
    if (now < faults.slowUntil) delay = faults.slowMs * ports.random()
    if (now < faults.stalledUntil) delay = Math.max(delay, faults.stalledUntil - now)
    delay += extraMs
    const deliver = (...respond: A) => {
      if (!ports.isOver()) done(...respond)
    }
    if (delay === 0) return deliver
    return (...respond) => ports.schedule(delay, () => deliver(...respond))
  }
}
