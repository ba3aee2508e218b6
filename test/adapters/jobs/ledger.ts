// The invariants of the concurrency checker, and the record of what the processes were promised.

import type { MemoryStore, Stored } from './memory-cluster.js'
import type { Payload } from './workload.js'

interface Offer {
  readonly data: Payload
  /** Times are sequence numbers of the store. */
  readonly calledAt: number
  acceptedAt: number
}

/** A job has started, a job has run, or the last job of a group was still unfinished. */
type Fact = readonly [name: string, at: number]

const payloadOf = ({ job }: Stored) => JSON.parse(job?.data ?? '{}') as Payload
const isAlive = ({ list = '' }: Stored) => ['wait', 'prioritized', 'delayed', 'active'].includes(list)
/** The link of a child that had a result and was then added again under its id. */
const hidesResult = ({ list = '', earlier }: Stored) =>
  list.startsWith('unprocessed') && ['processed', 'ignored'].includes(`${earlier?.state}`)
const subjectOf = ({ group, flow, uid }: Payload) => group ?? flow ?? (uid.split('/')[0] as string)

export class Ledger {
  readonly violations: string[] = []
  /** The processes that are in the middle of a call. */
  readonly calling = new Set<object>()
  /** The number of calls to remove a scheduler that have not returned. */
  pendingRemovals = 0
  /** A job that reuses a custom id overwrites the tombstone that a stalled producer needs (see jobs.md). */
  allowsRepeatAfterReuse = false
  private readonly lastWithId = new Map<string, string>()
  private readonly store: MemoryStore
  private offers: Offer[] = []
  private facts: Fact[] = []
  /** Groups, flows and jobs of which a part was removed on purpose. */
  private excused = new Set<string>()
  private readonly completed = new Set<string>()
  private isRestored = false
  private uids = 0

  constructor(store: MemoryStore) {
    this.store = store
    store.onWrite = (before, after) => this.observe(before, after)
  }

  /**
   * Returns the ledger for a backup that ran from `from` to `to`. It guarantees only the jobs accepted before
   * `from`.
   */
  restored(store: MemoryStore, from: number, to: number): Ledger {
    const ledger = new Ledger(store)
    ledger.offers = this.offers.filter(({ acceptedAt }) => acceptedAt < from)
    ledger.facts = this.facts.filter(([, at]) => at <= to)
    ledger.excused = this.excused
    ledger.uids = this.uids
    ledger.isRestored = true
    return ledger
  }

  nextUid(): string {
    return `u${this.uids++}`
  }

  fail(violation: string): void {
    this.violations.push(violation)
  }

  /** Returns the function to call when the jobs have been accepted. */
  offer(jobs: readonly Payload[]): () => void {
    const offers = jobs.map((data) => ({
      data,
      calledAt: this.store.sequence,
      acceptedAt: Number.POSITIVE_INFINITY,
    }))
    this.offers.push(...offers)
    return () => {
      for (const offer of offers) offer.acceptedAt = this.store.sequence
    }
  }

  excuse(data: Payload): void {
    this.excused.add(subjectOf(data))
  }

  started({ group }: Payload): void {
    if (group !== undefined) this.note(`started ${group}`)
  }

  ran(uid: string): void {
    this.note(`ran ${uid}`)
  }

  private note(name: string): void {
    this.facts.push([name, this.store.sequence])
  }

  private holds(name: string, since = 0): boolean {
    return this.facts.some(([fact, at]) => fact === name && at >= since)
  }

  private observe(before: Stored | undefined, after: Stored | undefined): void {
    if (after !== undefined && hidesResult(after)) this.note(`added again ${after.child?.id}`)
    if (this.allowsRepeatAfterReuse && after?.job?.id === 'same') this.noteReuse(after)
    if (before?.job === undefined) return
    const { uid, group } = payloadOf(before)
    if (group !== undefined && (before.list === 'active' || before.list === 'ending'))
      this.note(`unfinished ${group}`)
    if (this.isRestored) return
    if (
      before.list === 'adding' &&
      after?.job?.repeatJobKey &&
      this.nextJobs(`${after.queue}`).filter(isAlive).length > 1
    )
      this.fail('a scheduler has two next jobs')
    const isEnd =
      before.list === 'active' &&
      (after?.gone !== undefined || ['completed', 'ending'].includes(`${after?.list}`))
    // Other jobs may legitimately be added more than once.
    if (isEnd && /^u[^/]*$/.test(uid)) {
      if (this.completed.has(uid)) this.fail(`job ${uid} finished twice`)
      this.completed.add(uid)
    }
    if (!/^(simple|latest)/.test(`${group}`) || after === undefined || !isAlive(after)) return
    const alive = this.store.live().filter((stored) => isAlive(stored) && payloadOf(stored).group === group)
    if (alive.length > 1) this.fail(`deduplication id ${group} has ${alive.length} jobs`)
  }

  private noteReuse(stored: Stored): void {
    const { uid } = payloadOf(stored)
    const last = this.lastWithId.get(`${stored.queue}`) ?? uid
    if (last !== uid) this.completed.delete(last)
    this.lastWithId.set(`${stored.queue}`, uid)
  }

  private nextJobs(queue: string): Stored[] {
    return this.store
      .live()
      .filter((each) => each.queue === queue && each.job?.repeatJobKey && !each.job.attemptsStarted)
  }

  /**
   * Call this before a parent reads the results of its children, and pass them to the returned function. As
   * the guide says, a child that was added again has no result until it finishes again.
   */
  watchParent(data: Payload): (values: readonly unknown[]) => void {
    const since = this.store.sequence + 1
    const repeating = this.store.live().flatMap((link) => {
      const child = this.store.read(`job:${link.child?.queue}:${link.child?.id}`).value
      const isUnfinished = child?.list !== 'completed' && child?.list !== 'failed'
      return hidesResult(link) && child?.job && isUnfinished ? child.job.id : []
    })
    return (values) => {
      if (this.excused.has(subjectOf(data))) return
      for (const child of data.children ?? [])
        if (
          !values.includes(child) &&
          !repeating.includes(child) &&
          !this.holds(`added again ${child}`, since)
        )
          this.fail(`parent ${data.uid} started without the result of ${child}`)
    }
  }

  checkRound(uid: string): void {
    if (!this.excused.has(subjectOf({ uid })) && !this.isRestored && !this.holds(`ran ${uid}`))
      this.fail(`a parent continued before its child ${uid}`)
  }

  /**
   * Returns the records that must be gone once the queues are drained. Schedulers are excluded, since they
   * run forever.
   */
  unfinished(): string[] {
    const isUnfinished = ({ list, job }: Stored) =>
      list === 'flows' ||
      (job !== undefined && !job.repeatJobKey && list !== 'completed' && list !== 'failed')
    return this.store
      .live()
      .flatMap((stored) => (isUnfinished(stored) ? `${stored.storedKey} in ${stored.list}` : []))
  }

  checkEnd(): void {
    for (const name of this.unfinished()) this.fail(`${name} is stuck`)
    const live = this.store.live()
    // A backup can lose the result of a child. The parent must then fail, and say why.
    const broken = live.filter(({ job }) => this.isRestored && /restored backup/.test(`${job?.failedReason}`))
    for (const stored of broken) this.excuse(payloadOf(stored))
    for (const offer of this.offers)
      if (!this.excused.has(subjectOf(offer.data)) && !this.isKept(offer))
        this.fail(`job ${offer.data.uid} (${subjectOf(offer.data)}) is lost`)
    for (const queue of ['bull:a', 'bull:b']) {
      const scheduler = live.find((stored) => stored.queue === queue && stored.list === 'schedulers')
      const planned = this.nextJobs(queue)
      const [found, wanted] = [
        planned.map(({ job }) => job?.id).join(),
        scheduler ? `repeat:tick:${scheduler.rank}` : '',
      ]
      if (found !== wanted)
        this.fail(`the scheduler of ${queue} has the next jobs [${found}] instead of [${wanted}]`)
    }
    if (this.isRestored) return
    const ids = new Set(live.map(({ queue, job }) => `${queue}:${job?.id}`))
    for (const { storedKey, list, queue, jobId, isEnded } of live as ((typeof live)[0] & {
      jobId?: string
      isEnded?: true
    })[])
      if (list === 'markers' && !isEnded && !ids.has(`${queue}:${jobId}`))
        this.fail(`${storedKey} has leaked`)
  }

  private isKept({ data: { uid, group, flow }, calledAt, acceptedAt }: Offer): boolean {
    // A flow that was not acknowledged must run completely or not at all.
    if (acceptedAt === Number.POSITIVE_INFINITY)
      return (
        flow === undefined ||
        this.holds(`ran ${uid}`) ||
        !this.facts.some(([name]) => name.startsWith(`ran ${flow}.`))
      )
    if (group === undefined) return this.holds(`ran ${uid}`)
    if (group.startsWith('latest')) return this.holds(`started ${group}`, calledAt)
    return this.holds(`unfinished ${group}`, /^(throttle|debounce)/.test(group) ? 0 : calledAt)
  }
}
