// Takes the next job for a worker: one write makes the job active and gives it a lock, which expires unless
// the worker extends it.
//
// Invariant: of all workers that try to take a job, exactly one gets it.

import type { JobJson } from 'bullmq'
import { sleep } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { auditParent, familyOf, isReleasedEarly } from './children.js'
import { queueClock } from './clock.js'
import { extendLock } from './finish.js'
import type { ClaimOutcome } from './front.js'
import { type Limit, limitOf, type RateLimiter } from './limits.js'
import type { JobQueue, Settings } from './queue.js'
import { jsonOf, type StoredJob } from './records.js'
import { versionOf } from './store.js'

/** What BullMQ's worker expects: the job, its id, the rest of a rate limit, and when a delayed job is due. */
export type Taken = [job: JobJson | null, id: string, limitedMs: Millis, dueAt: Millis]

export interface WorkerSettings {
  readonly name?: string | undefined
  readonly lockDuration: Millis
  readonly limiter?: Limit | undefined
}

interface Claimed {
  readonly before: StoredJob
  readonly taken: StoredJob
}

/** Workers that collided at the concurrency limit back off for a random time up to this long. */
const backOffMsMax: Millis = 20

export const none: Taken = [null, '', 0, 0]

export async function takeJob(
  queue: JobQueue,
  limiter: RateLimiter,
  worker: WorkerSettings,
  token: string,
  next?: NextJob,
): Promise<Taken> {
  // This path must be as many promises long as the one below, or its job could overtake an earlier one.
  if (next?.hasStarted) return next.handOver(() => takeJob(queue, limiter, worker, token))
  await queue.promoteDue()
  const settings = await queue.settings()
  const limit = limitOf(settings, worker.limiter)
  const limitedMs = limit === undefined ? 0 : await limiter.msUntilFree(limit.max, limit.duration)
  if (limitedMs > 0) return [null, '', limitedMs, 0]
  if (settings['paused'] !== undefined) return none
  const concurrency = concurrencyOf(settings)
  const take = () => takeNext(queue, limiter, worker, token, limit, concurrency)
  // Otherwise the workers of this thread would take too many jobs and have to give them back.
  return Number.isFinite(concurrency) ? queue.inTurn(take) : take()
}

export function concurrencyOf({ concurrency }: Settings): number {
  return Number(concurrency ?? Number.POSITIVE_INFINITY)
}

async function takeNext(
  queue: JobQueue,
  limiter: RateLimiter,
  worker: WorkerSettings,
  token: string,
  limit: Limit | undefined,
  concurrency: number,
): Promise<Taken> {
  for (;;) {
    if (await isFull(queue, concurrency)) return none
    const key = await queue.front.next()
    if (key === undefined) return [null, '', 0, queue.nextDueAt]
    let waitMs: Millis | undefined
    try {
      waitMs = limit === undefined ? 0 : await limiter.admit(limit)
    } finally {
      if (waitMs !== 0) queue.front.putBack(key)
    }
    if (waitMs > 0) return [null, '', waitMs, 0]
    const claimed = await queue.front.inOrder(claim(queue, key, worker, token, concurrency))
    // A job that is taken only to fail does not count toward the limit.
    if (limit !== undefined && (claimed === undefined || claimed.taken.job.deferredFailure))
      await limiter.takeBack()
    if (claimed !== undefined) return start(queue, claimed.taken)
  }
}

function start(queue: JobQueue, stored: StoredJob): Taken {
  queue.emit('active', { jobId: stored.job.id, prev: 'waiting' })
  // The notification of further jobs may have been lost.
  if (queue.front.hasMore) queue.work.ring(1)
  return [jsonOf(stored), stored.job.id, 0, 0]
}

/** The job that a worker claims while its previous job is being finished. Either write may fail alone. */
export class NextJob {
  private claiming: Promise<Claimed | undefined> | undefined
  private want = () => {}

  constructor(
    private readonly queue: JobQueue,
    private readonly worker: WorkerSettings,
    private readonly token: string,
  ) {}

  /** Under a limit, the previous job must be finished first. */
  async isAllowed(): Promise<boolean> {
    const settings = await this.queue.settings().catch(() => undefined)
    if (settings === undefined || settings['paused'] !== undefined) return false
    return limitOf(settings, this.worker.limiter) === undefined && !Number.isFinite(concurrencyOf(settings))
  }

  /** Does nothing unless the next job is known without a range read. */
  start(): void {
    const { queue, worker, token } = this
    const key = queue.mayHaveDue ? undefined : queue.front.known()
    if (key === undefined) return
    const claiming = claim(queue, key, worker, token, Number.POSITIVE_INFINITY)
    const wanted = new Promise<void>((resolve) => {
      this.want = resolve
    })
    // Later jobs must not start before this one, which waits for the end of the previous job.
    this.claiming = queue.front.inOrder(Promise.allSettled([claiming, wanted]).then(() => claiming))
    this.claiming.catch(() => {})
  }

  get hasStarted(): boolean {
    return this.claiming !== undefined
  }

  async handOver(otherwise: () => Promise<Taken>): Promise<Taken> {
    const { queue, worker, token } = this
    const taken = (await this.end())?.taken
    if (taken === undefined) return otherwise()
    // BullMQ does not extend this lock yet, and finishing the previous job may have taken long.
    const isLate = taken.rank - Date.now() < worker.lockDuration * 0.75
    if (isLate && !(await extendLock(queue, taken.job.id, token, worker.lockDuration))) return otherwise()
    return start(queue, taken)
  }

  /** Does nothing after `handOver`. */
  async giveBack(): Promise<void> {
    const claimed = await this.end()
    if (claimed === undefined) return
    await giveBack(this.queue, claimed)
    this.queue.announce(claimed.before)
  }

  private end(): Promise<Claimed | undefined> | undefined {
    const { claiming } = this
    this.claiming = undefined
    this.want()
    return claiming
  }
}

/** Resolves with true when a worker may find a job, and with false on timeout or abort. */
export async function waitForWork(
  queue: JobQueue,
  newsSeen: number,
  ms: Millis,
  signal: AbortSignal,
): Promise<boolean> {
  const until = performance.now() + ms
  for (let seen = newsSeen; ;) {
    if (seen === queue.news) {
      const left = until - performance.now()
      if (left <= 0 || !(await queue.work.sleep(left, signal))) return false
    }
    seen = queue.news
    if (await hasWork(queue)) return true
  }
}

async function hasWork(queue: JobQueue): Promise<boolean> {
  await queue.promoteDue()
  const settings = await queue.settings()
  if (settings['paused'] !== undefined || (await isFull(queue, concurrencyOf(settings)))) return false
  return queue.front.hasJob()
}

export async function isFull(queue: JobQueue, concurrency: number): Promise<boolean> {
  if (!Number.isFinite(concurrency)) return false
  return (await queue.lists.first('active', concurrency)).length >= concurrency
}

async function claim(
  queue: JobQueue,
  key: string,
  worker: WorkerSettings,
  token: string,
  concurrency: number,
): Promise<Claimed | undefined> {
  let result: Claimed | ClaimOutcome
  try {
    result = await activate(queue, key, worker, token)
  } catch (error) {
    queue.front.putBack(key)
    throw error
  }
  queue.front.settle(key, typeof result === 'string' ? result : 'taken')
  if (typeof result === 'string') return undefined
  if (!Number.isFinite(concurrency)) return result
  // Other workers may have claimed a job since there was room. The last of them sees all, and gives its job
  // back.
  if ((await queue.lists.first('active', concurrency + 1)).length <= concurrency) return result
  await giveBack(queue, result)
  await sleep(queueClock, Math.random() * backOffMsMax)
  return undefined
}

async function activate(
  queue: JobQueue,
  key: string,
  { name, lockDuration }: WorkerSettings,
  token: string,
): Promise<Claimed | ClaimOutcome> {
  const { store } = queue
  const turn = store.turn()
  const isWaiting = (stored?: StoredJob): stored is StoredJob =>
    stored?.list === 'wait' || stored?.list === 'prioritized'
  for (let verified: number | undefined; ;) {
    let found: StoredJob | undefined
    const taken = await store.change<StoredJob>(key, (stored) => {
      found = stored
      if (!isWaiting(stored) || (stored.releasedAt ?? verified) !== verified) return undefined
      const now = Date.now()
      const attemptsStarted = (stored.job.attemptsStarted ?? 0) + 1
      const job = { ...stored.job, processedOn: now, attemptsStarted, ...(name && { processedBy: name }) }
      return {
        ...stored,
        list: 'active',
        rank: now + lockDuration,
        turn,
        lock: token,
        lockMs: lockDuration,
        job,
      }
    })
    const before = found as StoredJob | undefined
    // A retried write finds its own result, and the job's former place is then unknown.
    if (taken !== undefined)
      return { before: isWaiting(before) ? before : { ...taken, list: 'wait', rank: 0, turn: -turn }, taken }
    if (before?.list === 'active' && before.lock !== token) return 'contested'
    if (!isWaiting(before)) return 'gone'
    if (await isReleasedEarly(queue, before)) await returnToChildren(queue, before)
    else verified = before.releasedAt
  }
}

async function returnToChildren(queue: JobQueue, parent: StoredJob): Promise<void> {
  const place = { list: 'waiting-children', rank: Date.now(), turn: queue.store.turn() }
  const key = queue.jobKey(parent.job.id)
  if (await queue.store.swap(key, versionOf(parent), { ...parent, ...place, releasedAt: undefined }))
    await auditParent(familyOf(queue, parent))
}

/** Undoes a claim, but keeps what others have changed since. */
async function giveBack(queue: JobQueue, { before, taken }: Claimed): Promise<void> {
  const { list, rank, turn } = before
  const { processedOn, processedBy, attemptsStarted } = before.job
  const key = queue.jobKey(before.job.id)
  await queue.store.change<StoredJob>(key, (stored) => {
    if (stored?.list !== 'active' || stored.turn !== taken.turn) return undefined
    const job = { ...stored.job, processedOn, processedBy, attemptsStarted } as StoredJob['job']
    return { ...stored, list, rank, turn, lock: undefined, job }
  })
  queue.front.putBack(key)
}
