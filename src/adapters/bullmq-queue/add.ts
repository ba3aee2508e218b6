// New jobs: their ids, their places, and those that are left out because another one stands for them.
//
// Invariant: jobs that one turn of the program adds become visible to workers of this thread together, in the order of the calls.

import type { JobJson, ParentKeys } from 'bullmq'
import { RingspunError } from '../../base/errors.js'
import { expectChild, forgetChild, makeParent, tellParent } from './children.js'
import { admitOnce } from './deduplication.js'
import type { JobQueue } from './queue.js'
import { delayed, JobError, type JobFields, keyOf, present, type StoredJob, waiting } from './records.js'

/** Ids are taken in blocks, larger each time. The rest of a block is lost with its thread. */
const idsMax = 1_000

/** The ids that this thread may give to jobs of a queue. */
class Ids {
  private next = 1
  private last = 0
  private block = 1
  private taking: Promise<void> | undefined

  async take(queue: JobQueue): Promise<string> {
    while (this.next > this.last) {
      this.taking ??= this.takeBlock(queue).finally(() => {
        this.taking = undefined
      })
      await this.taking
    }
    return String(this.next++)
  }

  private async takeBlock({ store, name }: JobQueue): Promise<void> {
    this.block = Math.min(this.block * 10, idsMax)
    const taken = await store.change<{ readonly last: number }>(keyOf('id', name), (value) => ({
      last: (value?.last ?? 0) + this.block,
    }))
    this.last = taken?.last ?? 0
    this.next = this.last - this.block + 1
  }
}

/** What one turn of the program adds. */
class Batch {
  private open = 0
  private held: string[] = []
  private added: StoredJob[] = []
  private end = () => {}
  readonly ended = new Promise<void>((resolve) => {
    this.end = resolve
  })

  get isOpen(): boolean {
    return this.open > 0
  }

  /** Runs an addition, and resolves when all of the batch are visible. */
  async run<T>(queue: JobQueue, addition: () => Promise<T>): Promise<T> {
    this.open++
    try {
      return await addition()
    } finally {
      if (--this.open === 0) this.show(queue)
      await this.ended
    }
  }

  /** False: there is a job with this id. */
  async put(queue: JobQueue, stored: StoredJob): Promise<boolean> {
    const { id } = stored.job
    const key = queue.jobKey(id)
    queue.front.hold(key)
    this.held.push(key)
    const isAdded = await queue.store.add(key, stored)
    if (isAdded) this.added.push(stored)
    else queue.tell('duplicated', { jobId: id })
    return isAdded
  }

  private show(queue: JobQueue): void {
    const { added, held } = this
    this.added = []
    this.held = []
    queue.front.release(held)
    for (const stored of added.sort((a, b) => Math.abs(a.turn) - Math.abs(b.turn))) {
      const { id: jobId, name } = stored.job
      queue.tell('added', { jobId, name })
      if (stored.list === 'waiting-children') {
        queue.tell('waiting-children', { jobId })
        continue
      }
      if (stored.list === 'delayed') queue.tell('delayed', { jobId, delay: stored.rank })
      else queue.tell('waiting', { jobId })
      queue.announce(stored)
    }
    this.end()
  }
}

/** A new job at its place. */
export function storedJob(queue: JobQueue, job: JobJson, id: string, turn: number): StoredJob {
  const { opts = {}, timestamp = Date.now() } = job
  const delay = job.delay ?? opts.delay ?? 0
  const priority = job.priority ?? opts.priority ?? 0
  // BullMQ gives results that a new job cannot have.
  const { failedReason: _reason, returnvalue: _value, stacktrace: _trace, ...given } = job
  const fields: JobFields = present({ ...given, id, opts, delay, priority, timestamp })
  checkJobSize(fields, queue.store.valueBytesMax)
  const stored = { queue: queue.name, list: 'wait', rank: 0, turn, job: fields } as const
  return delay > 0 ? delayed(stored, turn, timestamp + delay) : waiting(stored, turn, opts.lifo === true)
}

/** What all additions of this thread to a queue share. */
export class Adding {
  readonly ids = new Ids()
  private current: Batch | undefined
  private latest: Batch | undefined

  /** Resolves when the jobs that this thread began to add last are visible, or have failed. */
  async settled(): Promise<void> {
    if (this.latest?.isOpen) await this.latest.ended
  }

  get batch(): Batch {
    if (this.current === undefined) {
      this.current = new Batch()
      this.latest = this.current
      setImmediate(() => {
        this.current = undefined
      })
    }
    return this.current
  }
}

/** Adds a job, and returns its id, or that of the one which stands for it. */
export async function addJob(
  queue: JobQueue,
  adding: Adding,
  job: JobJson,
  ownId: string | undefined,
): Promise<string> {
  const { batch } = adding
  const turn = queue.store.turn()
  return batch.run(queue, async () => {
    const { parent } = job
    if (parent?.id !== undefined) await makeParent(queue.sibling(parent.queueKey), parent.id, 'addJob')
    const id = ownId || job.id || (await adding.ids.take(queue))
    return putJob(queue, batch, storedJob(queue, job, id, turn))
  })
}

/** The same for one with an id. `isExpected`: its parent knows of it already. */
export async function putJob(
  queue: JobQueue,
  batch: Batch,
  stored: StoredJob,
  isExpected = false,
): Promise<string> {
  const { id, parent } = stored.job
  const standIn = await admitOnce(queue, stored.job as JobJson, id)
  const isNew = standIn === undefined && (await batch.put(queue, stored))
  if (parent?.id === undefined || (isNew && isExpected)) return standIn ?? id
  const parents = queue.sibling(parent.queueKey)
  if (isNew) await expectChild(parents, parent.id, { queue: queue.name, id })
  else await adopt(queue, standIn ?? id, parent)
  if (isExpected && standIn !== undefined) await forgetChild(parents, parent.id, { queue: queue.name, id })
  return standIn ?? id
}

/** A job that was there before becomes the child of a parent. */
async function adopt(queue: JobQueue, id: string, parent: ParentKeys): Promise<void> {
  const parentKey = `${parent.queueKey}:${parent.id}`
  const key = queue.jobKey(id)
  const old = (await queue.store.read<StoredJob>(key))?.job.parent
  const isOldThere =
    old?.id !== undefined &&
    (await queue.store.read(queue.sibling(old.queueKey).jobKey(old.id))) !== undefined
  const adopted = await queue.store.change<StoredJob>(key, (stored) => {
    if (stored === undefined) return undefined
    const { parentKey: known } = stored.job
    if (known !== undefined && known !== parentKey && isOldThere) throw new JobError(-7, parentKey, 'addJob')
    return { ...stored, job: { ...stored.job, parent, parentKey } }
  })
  if (adopted === undefined) return
  if (adopted.list === 'completed') await tellParent(queue, adopted, true)
  else await expectChild(queue.sibling(parent.queueKey), parent.id as string, { queue: queue.name, id })
}

/** False: there is a job with this id. */
export async function addStored(queue: JobQueue, { batch }: Adding, stored: StoredJob): Promise<boolean> {
  return batch.run(queue, () => batch.put(queue, stored))
}

// A job is one value, and grows while it is done: it gets a lock, times and errors.
//
// Invariant: a job that was accepted can be taken and can fail. What the application gives leaves room for that, and errors are cut to fit.

/** What the application must leave free of a value: a quarter for the job's lock and place, the rest for its errors. */
function roomIn(valueBytesMax: number): number {
  return Math.min(64 * 1024, Math.floor(valueBytesMax / 4))
}

/** No less than they take in a value. `data` is JSON already, which would grow as text within JSON. */
function bytesOf({ data, ...others }: Partial<JobFields>): number {
  return Buffer.byteLength(data ?? '') + Buffer.byteLength(JSON.stringify(others))
}

/** Refuses data, options and progress that leave no room. */
export function checkJobSize(job: JobFields, valueBytesMax: number): void {
  const { failedReason: _reason, stacktrace: _traces, returnvalue: _result, ...given } = job
  const bytes = bytesOf(given)
  const limit = valueBytesMax - roomIn(valueBytesMax)
  if (bytes <= limit) return
  const reason = `job ${job.id} has ${bytes} bytes, the limit is ${limit}: the rest of a value is for its errors`
  throw new RingspunError('value-too-large', reason, { bytes, limit })
}

/** The job without its oldest stack traces, and then without the end of its reason, as far as they do not fit. */
export function withErrorsCut(job: JobFields, valueBytesMax: number): JobFields {
  const { failedReason, stacktrace } = job
  if (failedReason === undefined) return job
  const limit = valueBytesMax - roomIn(valueBytesMax) / 4
  let cut = job
  let traces: readonly string[] | undefined
  while (bytesOf(cut) > limit) {
    traces ??= JSON.parse(stacktrace ?? '[]') as string[]
    const reason = cut.failedReason ?? ''
    if (traces.length > 0) {
      traces = traces.slice(Math.ceil(traces.length / 2))
      cut = { ...cut, stacktrace: JSON.stringify(traces) }
    } else if (reason !== '')
      cut = { ...cut, failedReason: reason.slice(0, reason.length / 2).toWellFormed() }
    else break
  }
  return cut
}
