// Runs successive incarnations of a store with a redo log on a disk that crashes. It tracks the states that
// an incarnation may find: one after each call, starting with the last call that must survive. The scenario
// determines how many tasks run, and the seed determines their order.

import { expect } from 'vitest'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import { createMemoryStore, type MemoryStore } from '../../../dist/storage/memory-store.js'
import { metaRow } from '../../../dist/storage/meta.js'
import { type OpenedStore, openLoggedStore } from '../../../dist/storage/redo-log/logged-store.js'
import { redoRow } from '../../../dist/storage/redo-log/redo-record.js'
import type { CommitLevel, Row, RowKey, Store, Write } from '../../../dist/storage/store.js'
import { close, read, text, walk } from '../store-calls.js'
import { type Crash, LogDisk, memoryRows } from './log-disk.js'

export type Step =
  /** Commits a batch of records and the meta row, the normal use of the log. */
  | {
      readonly do: 'log'
      readonly records: number
      readonly meta: boolean
      readonly size: number
      readonly level: CommitLevel
    }
  /** Commits or deletes another row, perhaps with a record and the meta row as well. */
  | {
      readonly do: 'mix'
      readonly row: RowKey
      readonly removed: boolean
      readonly records: number
      readonly meta: boolean
      readonly size: number
      readonly level: CommitLevel
    }
  /** Deletes the oldest records, and leaves those of the last `left` batches. */
  | { readonly do: 'trim'; readonly left: number }
  | { readonly do: 'clear' }
  | { readonly do: 'walk'; readonly after: RowKey; readonly limit: number }
  | { readonly do: 'run'; readonly tasks: number }
  | { readonly do: 'settle' }
  | { readonly do: 'fill' }

type Task = () => void

interface State {
  readonly rows: ReadonlyMap<RowKey, string>
  /** The number of batches so far, which names the records, as in a node. */
  readonly sequence: number
}

export class LoggedWorld {
  readonly disk: LogDisk
  memory: MemoryStore
  store!: Store
  corruption: Error | undefined
  /** Failures detected inside callbacks, where a thrown error would be lost. */
  readonly faults: string[] = []
  private readonly fileBytes: number
  private readonly random: Random
  /** Tasks of the row store run in order. All other tasks run in random order. */
  private rowTasks: Task[] = []
  private otherTasks: Task[] = []
  /** The state after each call; the first is from before all calls. */
  private states: State[] = [{ rows: new Map(), sequence: 0 }]
  /** The indexes of the last states that must survive a power failure and a process crash. */
  private onDisk = 0
  private answered = 0
  /** Set after a power failure: the state found next is entirely on disk. */
  private wasCut = false
  private serial = 0
  /** The number of calls that failed because the disk was full. */
  failures = 0
  private hasFailed = false

  constructor(fileBytes: number, seed: number) {
    this.fileBytes = fileBytes
    this.random = seed === 0 ? () => 0 : seededRandom(seed)
    this.disk = new LogDisk((task) => void this.otherTasks.push(task), this.random)
    this.memory = createMemoryStore((task) => void this.rowTasks.push(task))
  }

  private get last(): State {
    return this.states.at(-1) as State
  }

  /** Opens the store. Returns false if it is not open after `tasksMax` tasks. */
  async open(tasksMax = Number.POSITIVE_INFINITY): Promise<boolean> {
    const rows = memoryRows(this.memory, this.disk.schedule)
    const opened = await this.until(openLoggedStore(rows, this.disk.files, this.fileBytes), tasksMax)
    if (opened === undefined) return false
    const { store, corruption } = opened as OpenedStore
    this.store = store
    this.corruption = corruption
    this.hasFailed = false
    return true
  }

  /**
   * Runs one incarnation that must find no corruption. Returns false if the store is not open after
   * `tasksMax` tasks.
   */
  async live(steps: readonly Step[], tasksMax?: number): Promise<boolean> {
    if (!(await this.open(tasksMax))) return false
    expect(this.corruption).toBeUndefined()
    await this.check()
    for (const step of steps) await this.take(step)
    this.expectNoFaults()
    return true
  }

  /** Runs tasks until the promise settles. Returns undefined if that takes more than `tasksMax`. */
  async until<T>(promise: Promise<T>, tasksMax = Number.POSITIVE_INFINITY): Promise<T | undefined> {
    let isSettled = false
    const note = () => {
      isSettled = true
    }
    promise.then(note, note)
    for (let left = tasksMax; ; left--) {
      await microtasks()
      if (isSettled) return promise
      if (left <= 0) return undefined
      if (!this.runOne()) throw new Error('a call waits, and no task is left')
    }
  }

  private runOne(): boolean {
    const { otherTasks, rowTasks } = this
    const count = otherTasks.length + Math.min(1, rowTasks.length)
    if (count === 0) return false
    const at = randomBelow(this.random, count)
    const task = at < otherTasks.length ? otherTasks.splice(at, 1)[0] : rowTasks.shift()
    task?.()
    return true
  }

  async run(tasks: number): Promise<void> {
    for (let left = tasks; left > 0; left--) {
      await microtasks()
      if (!this.runOne()) return
    }
  }

  async take(step: Step): Promise<void> {
    if (step.do === 'log') this.commit(this.writesOf(step), step.level)
    else if (step.do === 'mix') {
      const value = step.removed ? undefined : this.value(step.size)
      this.commit([{ row: step.row, value }, ...this.writesOf(step)], step.level)
    } else if (step.do === 'trim') this.trim(step.left)
    else if (step.do === 'clear') this.deleteRange('', '\xff\xff')
    else if (step.do === 'walk') this.look(step.after, step.limit)
    else if (step.do === 'run') await this.run(step.tasks)
    else if (step.do === 'settle') await this.run(Number.POSITIVE_INFINITY)
    else this.disk.isFull = true
    // A compaction may remove the spare files at any moment.
    if (step.do === 'run' && step.tasks % 3 === 0)
      (this.store as Store & { trimLog(kept: number): void }).trimLog(0)
  }

  private writesOf(step: { records: number; meta: boolean; size: number }): Write[] {
    const writes: Write[] = []
    const name = redoRow(this.last.sequence + 1)
    for (let i = 0; i < step.records; i++) {
      writes.push({ row: i === 0 ? name : `${name}${i}`, value: this.value(step.size) })
    }
    if (step.meta) writes.push({ row: metaRow, value: this.value(10) })
    return writes
  }

  /** No two values are equal, and none contains another. */
  private value(size: number): Buffer {
    const label = `<${++this.serial}>`
    return Buffer.from(label.padEnd(size, label), 'latin1')
  }

  commit(writes: readonly Write[], level: CommitLevel): void {
    const rows = new Map(this.last.rows)
    for (const { row, value } of writes) {
      if (value === undefined) rows.delete(row)
      else rows.set(row, text(value) as string)
    }
    const noted = this.note(rows, level)
    this.store.commit(writes, level, (error) => {
      // The caller may reuse its buffers.
      for (const { value } of writes) value?.fill(0x2a)
      noted(error)
    })
  }

  deleteRange(from: RowKey, to: RowKey): void {
    const rows = new Map(this.last.rows)
    for (const row of rows.keys()) if (row >= from && row < to) rows.delete(row)
    this.store.deleteRange(from, to, this.note(rows, 'os'))
  }

  private trim(left: number): void {
    const records = this.records()
    const batches = [...new Set(records.map((row) => row.slice(0, 8)))]
    const first = records[0]
    const end = left === 0 ? redoRow(this.last.sequence + 1) : batches.at(-left)
    if (first !== undefined && end !== undefined) this.deleteRange(first, end)
  }

  /** The names of all records after all calls. */
  records(): RowKey[] {
    return [...this.last.rows.keys()].filter((row) => row > 'r' && row < 's').sort()
  }

  private note(rows: ReadonlyMap<RowKey, string>, level: CommitLevel): (error: Error | undefined) => void {
    const at = this.states.push({ rows, sequence: this.last.sequence + 1 }) - 1
    return (error) => {
      if (error !== undefined) {
        if (!this.disk.isFull) this.faults.push(`call ${at}: ${error.message}`)
        this.hasFailed = true
        this.failures++
        return
      }
      if (this.hasFailed || this.answered !== at - 1)
        this.faults.push(`call ${at} was answered after ${this.answered}`)
      this.answered = at
      if (level === 'disk') this.onDisk = at
    }
  }

  /** Starts a concurrent walk. It must find each row as it was at some moment between call and response. */
  private look(after: RowKey, limit: number): void {
    const first = this.answered
    // Records of the log are walked before anything is written, and not again.
    this.store.walk(after, 'r', limit, (error, found) => {
      if (error !== undefined) this.faults.push(`a walk: ${error.message}`)
      const states = this.states.slice(first)
      const values = new Map(found.map(({ row, value }) => [row, text(value) as string]))
      const end = found.length < limit ? 'r' : (found.at(-1) as Row).row
      const names = new Set([...values.keys(), ...states.flatMap(({ rows }) => [...rows.keys()])])
      for (const row of names) {
        if (row <= after || row > end || states.some(({ rows }) => rows.get(row) === values.get(row)))
          continue
        this.faults.push(
          `a walk after ${nameOf(after)} found ${nameOf(row)} = ${values.get(row)?.slice(0, 9)}`,
        )
      }
    })
  }

  /** The values of all records after all calls. */
  recordsNow(): string[] {
    return this.records().map((row) => this.last.rows.get(row) as string)
  }

  /** Returns all rows. Checks that forward walks, backward walks and point reads agree. */
  async rows(page = 3): Promise<Map<RowKey, string>> {
    const found = new Map<RowKey, string>()
    for (let after = ''; ;) {
      const rows = (await this.until(walk(this.store, after, '\xff\xff', page))) as readonly Row[]
      for (const { row, value } of rows) found.set(row, text(value) as string)
      if (rows.length < page) break
      after = rows.at(-1)?.row as RowKey
    }
    const back: string[] = []
    for (let before = '\xff\xff'; ;) {
      const rows = (await this.until(walk(this.store, '', before, page, true))) as readonly Row[]
      for (const { row, value } of rows) back.unshift(`${row}=${text(value)}`)
      if (rows.length < page) break
      before = rows.at(-1)?.row as RowKey
    }
    expect(back).toEqual([...found].map(([row, value]) => `${row}=${value}`))
    // Records are only walked: the log does not support reads by name.
    const names = ['a', 'm:node', 's'].concat([...found.keys()].filter((row) => row < 'r' || row >= 's'))
    const values = (await this.until(read(this.store, names))) as readonly Uint8Array[]
    expect(values.map(text)).toEqual(names.map((row) => found.get(row)))
    return found
  }

  /**
   * Checks that the rows equal one of the states since `answered`. The scenario continues from that state.
   */
  async check(): Promise<void> {
    const found = await this.rows()
    let at = this.states.length - 1
    while (at >= this.answered && !isEqual((this.states[at] as State).rows, found)) at--
    if (at < this.answered) {
      const allowed = this.states.slice(this.answered).map(({ rows }) => pictureOf(rows))
      throw new Error(`found: ${pictureOf(found)}\nnot one of:\n${allowed.join('\n')}`)
    }
    this.states.splice(at + 1)
    this.answered = at
    if (this.wasCut) this.onDisk = at
    this.wasCut = false
    this.expectNoFaults()
  }

  expectNoFaults(): void {
    expect([...this.faults, ...this.disk.misuses]).toEqual([])
  }

  /** Makes the present rows the expected state. */
  async accept(): Promise<Map<RowKey, string>> {
    const rows = await this.rows()
    this.states = [{ rows, sequence: this.last.sequence }]
    this.answered = 0
    this.onDisk = 0
    return rows
  }

  async close(): Promise<void> {
    await this.until(close(this.store))
    expect(this.disk.openFiles, 'files that are open after the end').toBe(0)
  }

  async crash(crash: Crash): Promise<void> {
    await microtasks()
    this.rowTasks = []
    this.otherTasks = []
    this.disk.crash(crash)
    const { kind, kept } = crash
    this.memory = this.memory.crash(kind, kept > 0 && kept < 1 ? this.random() : Math.min(kept, 0.999))
    if (kind === 'process') return
    this.answered = this.onDisk
    this.wasCut = true
  }
}

/** Lets all callbacks and promises run, without another task. */
function microtasks(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

function isEqual(one: ReadonlyMap<RowKey, string>, other: ReadonlyMap<RowKey, string>): boolean {
  if (one.size !== other.size) return false
  for (const [row, value] of one) if (other.get(row) !== value) return false
  return true
}

function pictureOf(rows: ReadonlyMap<RowKey, string>): string {
  const parts = [...rows]
    .sort()
    .map(([row, value]) => `${nameOf(row)}=${value.slice(0, value.indexOf('>') + 1)}`)
  return `{${parts.join(' ')}}`
}

/** Returns a printable name for a row. A log record is shown by its number. */
function nameOf(row: RowKey): string {
  return row.length < 8 || row[0] !== 'r' ? row : `r${row.charCodeAt(7)}${row.slice(8)}`
}
