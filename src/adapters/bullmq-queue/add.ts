// Adds single jobs. A job that no other key refers to takes one write; all others are staged (staging.ts).
//
// Invariant: the jobs that a thread adds in one turn of the event loop become visible to its workers
// together, in call order.

import type { JobJson, ParentKeys } from 'bullmq'
import { type Family, makeParent, updateParent } from './children.js'
import { addDeduplicated } from './deduplication.js'
import { JobError } from './job-error.js'
import { newJob } from './new-job.js'
import type { JobQueue } from './queue.js'
import type { StoredJob } from './records.js'
import { commitStaged, showAdded, staged } from './staging.js'
import { versionOf } from './store.js'

/** The jobs that one turn of the event loop adds to a queue. */
export class Batch {
  private open = 0
  private held: string[] = []
  private added: StoredJob[] = []
  private end = () => {}
  /** Resolves when the jobs of the batch are visible or have failed. */
  ended = Promise.resolve()

  constructor(private readonly queue: JobQueue) {}

  /** Runs an addition, and resolves when the whole batch is visible. */
  async run<T>(addition: () => Promise<T>): Promise<T> {
    if (this.open++ === 0)
      this.ended = new Promise((resolve) => {
        this.end = resolve
      })
    const { ended } = this
    try {
      return await addition()
    } finally {
      if (--this.open === 0) this.showAll()
      await ended
    }
  }

  hold(id: string): void {
    const key = this.queue.jobKey(id)
    this.queue.front.hold(key)
    this.held.push(key)
  }

  readonly show = (_queue: JobQueue, stored: StoredJob): void => {
    this.added.push(stored)
  }

  private showAll(): void {
    const { added, held, queue } = this
    this.added = []
    this.held = []
    queue.front.release(held)
    for (const stored of added.sort((a, b) => Math.abs(a.turn) - Math.abs(b.turn))) showAdded(queue, stored)
    this.end()
  }
}

export class Batches {
  private open: Batch | undefined
  private latest: Batch | undefined

  constructor(private readonly queue: JobQueue) {}

  /** Resolves when the latest batch is visible. */
  async settled(): Promise<void> {
    await this.latest?.ended
  }

  get current(): Batch {
    if (this.open === undefined) {
      this.open = new Batch(this.queue)
      this.latest = this.open
      setImmediate(() => {
        this.open = undefined
      })
    }
    return this.open
  }
}

export function attached(stored: StoredJob, family: Family | undefined): StoredJob {
  if (family === undefined) return stored
  const { store } = family.queue
  return { ...stored, attachment: { family: family.name, token: store.token(), turn: store.turn() } }
}

/** Adds a job. Returns its id, or the id of the existing job that it duplicates. */
export function addJob(
  queue: JobQueue,
  batch: Batch,
  job: JobJson,
  customId: string | undefined,
  turn: number,
): Promise<string> {
  return batch.run(() => queue.additions.run(() => addOrFind(queue, batch, job, customId, turn)))
}

async function addOrFind(
  queue: JobQueue,
  batch: Batch,
  job: JobJson,
  customId: string | undefined,
  turn: number,
): Promise<string> {
  const { parent } = job
  const family =
    parent?.id === undefined
      ? undefined
      : await makeParent(queue.sibling(parent.queueKey), parent.id, 'addJob')
  let id = customId?.toWellFormed() || (await queue.ids.take())
  // The id takes precedence over the deduplication id, so it is checked first.
  for (let checksId = Boolean(customId && job.opts?.deduplication); ; checksId = true) {
    const existing = checksId ? await queue.settledJob(id) : undefined
    if (existing !== undefined && customId) {
      if (family !== undefined && !(await adopt(queue, existing, parent as ParentKeys, family))) continue
      if (family !== undefined) await updateParent(family, { queue: queue.name, id })
      queue.emit('duplicated', { jobId: id })
      return id
    }
    if (existing !== undefined) id = await queue.ids.takeInsteadOf(id)
    batch.hold(id)
    const result = await tryToAdd(queue, batch, attached(newJob(queue, { ...job, id }, turn), family))
    if (result !== undefined) return result
  }
}

/** Returns undefined after a lost race, or if the id is taken. */
async function tryToAdd(queue: JobQueue, { show }: Batch, job: StoredJob): Promise<string | undefined> {
  const { id, opts } = job.job
  if (opts.deduplication?.id) return addDeduplicated(queue, job, show)
  const stored = job.attachment === undefined ? job : staged(queue, job, {})
  if (!(await queue.store.insert(queue.jobKey(id), stored))) return undefined
  if (stored === job) show(queue, job)
  else await commitStaged(queue, stored, show)
  return id
}

/** Attaches an existing job to a parent, which the caller then links. Returns false if the job changed. */
export async function adopt(
  queue: JobQueue,
  existing: StoredJob,
  parent: ParentKeys,
  family: Family,
): Promise<boolean> {
  const parentKey = `${parent.queueKey}:${parent.id}`
  const { parent: old, parentKey: oldKey, id } = existing.job
  if (old?.id !== undefined && oldKey !== parentKey) {
    const { value } = await queue.store.inspect<StoredJob>(queue.sibling(old.queueKey).jobKey(old.id))
    if (value !== undefined && value.list !== 'removing') throw new JobError(-7, parentKey, 'addJob')
  }
  const child = attached({ ...existing, job: { ...existing.job, parent, parentKey } }, family)
  return queue.store.swap(queue.jobKey(id), versionOf(existing), child)
}
