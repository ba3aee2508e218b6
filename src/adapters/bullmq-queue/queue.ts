// One queue as this thread knows it: its settings and lists in the bucket, what is told of it, and the workers that wait here for a job.
//
// Invariant: nothing here decides about a job. What another thread does may be heard late or never, so workers look again after a while.

import type { Millis } from '../../base/units.js'
import { Alarm, type EventFields, QueueEvents } from './events.js'
import { Lists, quietMs } from './lists.js'
import { idOf, keyOf, type Place, type StoredJob, waiting } from './records.js'
import type { JobStore } from './store.js'
import type { Wire } from './wire.js'

/** As in BullMQ's own stores: texts by name. */
export type Settings = Readonly<Record<string, string>>

/** Delayed jobs that become due are moved so many at a time. */
const dueMax = 500
const timerMsMax: Millis = 2 ** 31 - 1

/** What threads tell each other about work. */
type Word = { readonly place: Pick<Place, 'list' | 'rank' | 'turn'> } | { readonly place?: undefined }

export class JobQueue {
  readonly name: string
  readonly store: JobStore
  /** Another queue of the same bucket. */
  readonly sibling: (name: string) => JobQueue
  readonly lists: Lists
  readonly front: Front
  /** Rings for workers of this thread when there may be something to do. */
  readonly work = new Alarm()
  /** Grows when there may be something to do. */
  news = 0
  readonly events = new QueueEvents()
  private readonly wire: Wire
  private readonly hearing = new Map<string, Promise<() => void>>()
  private dueAt: Millis = 0
  private lookedAt: Millis = 0
  private dueTimer: NodeJS.Timeout | undefined
  private promoting: Promise<void> | undefined
  private changing: Promise<unknown> = Promise.resolve()
  private turns: Promise<unknown> = Promise.resolve()

  constructor(name: string, store: JobStore, wire: Wire, sibling: (name: string) => JobQueue) {
    this.name = name
    this.store = store
    this.sibling = sibling
    this.wire = wire
    this.lists = new Lists(store, name)
    this.front = new Front(this.lists)
  }

  jobKey(id: string): string {
    return keyOf('job', this.name, id)
  }

  jobId(key: string): string {
    return idOf(key, 'job', this.name)
  }

  // What threads tell each other

  private get eventChannel(): string {
    return `bullmq:events:${this.name}`
  }

  private get workChannel(): string {
    return `bullmq:work:${this.name}`
  }

  /** Resolves when the events of other threads come. */
  async hearEvents(): Promise<void> {
    await this.hear(this.eventChannel, (fields) => this.events.add(fields as EventFields))
  }

  /** Resolves when this thread is told of work by others. */
  async hearWork(): Promise<void> {
    await this.hear(this.workChannel, (word) => this.wake((word as Word).place))
  }

  private async hear(channel: string, take: (item: unknown) => void): Promise<void> {
    if (!this.hearing.has(channel)) {
      const listening = this.store.persist(() => this.wire.listen(channel, take))
      this.hearing.set(channel, listening)
    }
    await this.hearing.get(channel)
  }

  close(): void {
    clearTimeout(this.dueTimer)
    for (const listening of this.hearing.values())
      listening.then(
        (end) => end(),
        () => {},
      )
    this.hearing.clear()
  }

  tell(event: string, fields: EventFields = {}): string {
    const all = { event, ...fields }
    this.wire.send(this.eventChannel, all)
    return this.events.add(all)
  }

  /** There is something to do at this place; without a place: something has changed for all workers. */
  announce(place?: Place): void {
    if (this.wake(place) > 0 && place !== undefined) return
    const { list, rank, turn } = place ?? {}
    this.wire.send(this.workChannel, place === undefined ? {} : { place: { list, rank, turn } })
  }

  private wake(place: Pick<Place, 'list' | 'rank' | 'turn'> | undefined): number {
    if (place?.list === 'delayed') {
      this.expect(place.rank)
      return 0
    }
    this.front.outrun(place)
    this.news++
    return this.work.ring(place === undefined ? undefined : 1)
  }

  /** Runs what one worker of this thread may do at a time. */
  inTurn<T>(act: () => Promise<T>): Promise<T> {
    const result = this.turns.then(act)
    this.turns = result.catch(() => {})
    return result
  }

  // Delayed jobs

  /** When the first delayed job is due, as far as this thread knows; 0: there is none. */
  get nextDueAt(): Millis {
    return Number.isFinite(this.dueAt) ? this.dueAt : 0
  }

  private expect(dueAt: Millis): void {
    if (dueAt >= this.dueAt) return
    this.dueAt = dueAt
    this.ringAt(dueAt)
  }

  /** A timer may fire before the clock says so. A worker that is woken then finds nothing due, and nothing would wake it again. */
  private ringAt(dueAt: Millis): void {
    clearTimeout(this.dueTimer)
    const ms = Math.min(Math.max(dueAt - Date.now(), 0), timerMsMax)
    this.dueTimer = setTimeout(() => {
      if (Date.now() < dueAt) {
        this.ringAt(dueAt)
        return
      }
      this.news++
      this.work.ring(1)
    }, ms).unref()
  }

  /** Has the jobs that are due wait. What a crash leaves, the next call does. */
  async promoteDue(): Promise<void> {
    const now = Date.now()
    if (now < this.dueAt && now < this.lookedAt + quietMs) return
    this.promoting ??= this.promote(now).finally(() => {
      this.promoting = undefined
    })
    await this.promoting
  }

  private async promote(now: Millis): Promise<void> {
    this.lookedAt = now
    this.dueAt = Number.POSITIVE_INFINITY
    for (;;) {
      const first = await this.lists.head<StoredJob>('delayed')
      if (first === undefined) return
      if (first.rank > now) {
        this.expect(first.rank)
        return
      }
      const keys = await this.lists.first('delayed', dueMax, { to: now + 1 })
      await this.move(keys, 'delayed', (stored, turn) =>
        stored.rank > now ? undefined : waiting({ ...stored, job: { ...stored.job, delay: 0 } }, turn),
      )
    }
  }

  /** Has many jobs wait that are in `list`, each by itself. They become visible to workers here together, in their order. */
  async move(
    keys: readonly string[],
    list: Place['list'],
    next: (stored: StoredJob, turn: number) => StoredJob | undefined,
    tell: (id: string) => void = (jobId) => this.tell('waiting', { jobId, prev: list }),
  ): Promise<StoredJob[]> {
    const changes = keys.map((key) => {
      const turn = this.store.turn()
      return this.store.change<StoredJob>(key, (stored) =>
        stored?.list === list ? next(stored, turn) : undefined,
      )
    })
    const moved = (await Promise.all(changes)).filter((stored) => stored !== undefined)
    for (const stored of moved) {
      tell(stored.job.id)
      this.announce(stored)
    }
    return moved
  }

  // Settings

  async settings(): Promise<Settings> {
    const found = await this.store.read<{ readonly fields: Settings }>(keyOf('meta', this.name))
    return found?.fields ?? {}
  }

  /** BullMQ sends some changes without waiting for them, and expects later reads to see them. */
  async latestSettings(): Promise<Settings> {
    await this.changing.catch(() => {})
    return this.settings()
  }

  /** Changes go on one after the other. Those that change nothing write nothing. */
  async changeSettings(next: (fields: Settings) => Settings): Promise<void> {
    const change = async () => {
      const key = keyOf('meta', this.name)
      const changed = await this.store.change<{ readonly fields: Settings }>(key, (value) => {
        const fields = value?.fields ?? {}
        const wanted = next(fields)
        return JSON.stringify(wanted) === JSON.stringify(fields) ? undefined : { fields: wanted }
      })
      if (changed !== undefined) this.announce()
    }
    const changing = this.changing.catch(() => {}).then(change)
    this.changing = changing
    await changing
  }
}

// The jobs that this thread tries next: the first of those that wait, read some at a time, so that most jobs are taken without a look at
// the lists.
//
// Invariant: it proposes each job to one worker of this thread at a time. Those of other threads may try the same one: the change of the
// job lets one of them win.

const readMax = 64
/** After that it is read again: a word of a more urgent job may have been lost. */
const freshMs: Millis = 1_000
/** After lost races the next job is one of the first 2, 4, 8 ... */
const spreadMax = 6

class Front {
  private readonly lists: Lists
  private keys: string[] = []
  private isPrioritized = false
  private isWhole = false
  /** None waited when the lists were read. */
  private isQuiet = false
  private isOutdated = true
  private readAt: Millis = 0
  private reading: Promise<void> | undefined
  private readonly tried = new Set<string>()
  private spread = 0
  private claims: Promise<void> = Promise.resolve()
  /** Jobs that this thread is adding together with others. */
  private readonly coming = new Set<string>()
  private hasPassedOver = false

  constructor(lists: Lists) {
    this.lists = lists
  }

  /** A job has come, at this place or any, that may have to be taken before those that are known here. */
  outrun(place: Pick<Place, 'list' | 'turn'> | undefined): void {
    const isLast = place?.list === 'wait' && place.turn > 0 && !this.isPrioritized
    if (!isLast || this.keys.length === 0) this.isOutdated = true
  }

  /** The job is being added. It is not to be taken before those that were added earlier in the same turn. */
  hold(key: string): void {
    this.coming.add(key)
  }

  release(keys: readonly string[]): void {
    for (const key of keys) this.coming.delete(key)
    if (this.hasPassedOver) this.isOutdated = true
  }

  /** The key of a job to try, or undefined when none waits. Tell `settle` how it went. */
  async next(): Promise<string | undefined> {
    for (let reads = 0; ; reads++) {
      if (this.isFresh || reads > 1) {
        const key = this.pick()
        if (key !== undefined) return key
        if (this.isWhole && (reads > 0 || this.isQuiet)) return undefined
      }
      await this.read()
    }
  }

  private pick(): string | undefined {
    const at = Math.floor(Math.random() * Math.min(this.keys.length, 2 ** this.spread))
    const [key] = this.keys.splice(at, 1)
    if (key !== undefined) this.tried.add(key)
    return key
  }

  /** Jobs that are taken at the same time begin in the order in which they were proposed. */
  async inOrder<T>(claim: Promise<T>): Promise<T> {
    const earlier = this.claims
    const settled = Promise.allSettled([earlier, claim]).then(() => {})
    this.claims = settled
    await earlier
    return claim
  }

  settle(key: string, isTaken: boolean): void {
    this.tried.delete(key)
    this.spread = isTaken ? Math.max(this.spread - 1, 0) : Math.min(this.spread + 1, spreadMax)
  }

  /** The job was not tried: it still waits. */
  putBack(key: string): void {
    this.tried.delete(key)
    this.isOutdated = true
  }

  get hasMore(): boolean {
    return this.keys.length > 0
  }

  /** Whether a job waits that no worker of this thread tries. */
  async hasJob(): Promise<boolean> {
    if (!this.isFresh || !this.hasMore) await this.read()
    return this.hasMore
  }

  private get isFresh(): boolean {
    return !this.isOutdated && Date.now() < this.readAt + (this.isQuiet ? quietMs : freshMs)
  }

  private read(): Promise<void> {
    this.reading ??= this.readLists().finally(() => {
      this.reading = undefined
    })
    return this.reading
  }

  private async readLists(): Promise<void> {
    this.isOutdated = false
    const readAt = Date.now()
    const most = readMax + this.tried.size + this.coming.size
    let found = await this.lists.first('wait', most)
    const isPrioritized = found.length === 0
    if (isPrioritized) found = await this.lists.first('prioritized', most)
    this.isPrioritized = isPrioritized
    this.isWhole = found.length < most
    this.isQuiet = found.length === 0
    const free = found.filter((key) => !this.coming.has(key))
    this.hasPassedOver = free.length < found.length
    this.keys = free.filter((key) => !this.tried.has(key))
    this.readAt = readAt
  }
}
