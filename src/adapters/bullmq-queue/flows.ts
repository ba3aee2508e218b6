// Adds flows: trees of parents and children, in any queues.
//
// Invariant: a flow is added completely or not at all. All its jobs are staged and linked first, and one
// write of the flow record commits them. If the producer's lease expires before that, any process rolls them
// back.

import type { JobJson, ParentKeys } from 'bullmq'
import type { Millis } from '../../base/units.js'
import { addJob, adopt, attached, type Batch } from './add.js'
import { asParent, auditParent, type Family, familyOf, makeParent, syncLink } from './children.js'
import { isDue } from './clock.js'
import { JobError } from './job-error.js'
import { newJob } from './new-job.js'
import type { JobQueue } from './queue.js'
import { keyOf, type StoredJob } from './records.js'
import { abandonedMs, type FlowRecord, publish, rollBack, staged } from './staging.js'
import { inChunks } from './store.js'

export interface FlowJob {
  readonly job: JobJson
  readonly id: string
  readonly queue: JobQueue
  readonly batch: Batch
}

interface Node extends FlowJob {
  readonly turn: number
  readonly parent: Node | undefined
  readonly children: Node[]
  /** Shared by all nodes of a tree. An error keeps the whole tree from being added. */
  readonly tree: { error?: JobError }
}

/** Adds trees, whose parents precede their children in `jobs`. Returns an id or an error for each job. */
export async function addFlow(jobs: readonly FlowJob[]): Promise<(string | JobError)[]> {
  const nodes = treesOf(jobs)
  const isSingle = ({ parent, children }: Node) => parent === undefined && children.length === 0
  const roots = nodes.filter((node) => node.parent === undefined && !isSingle(node))
  const adding = addTrees(roots)
  const shown = Promise.all(
    [...new Set(nodes.map(({ batch }) => batch))].map((batch) => batch.run(() => adding)),
  )
  const results = nodes.map(async (node) => {
    try {
      if (isSingle(node)) return await addJob(node.queue, node.batch, node.job, node.id, node.turn)
      await shown
      return node.tree.error ?? node.id
    } catch (error) {
      if (error instanceof JobError) return error
      throw error
    }
  })
  const [ids] = await Promise.all([Promise.all(results), shown])
  // Children that existed before may all have finished already.
  await inChunks(await adding, auditParent)
  return ids
}

function treesOf(jobs: readonly FlowJob[]): Node[] {
  const known = new Map<string, Node>()
  return jobs.map((flowJob) => {
    const { job, id, queue } = flowJob
    const parent = known.get(job.parentKey ?? '')
    const node = { ...flowJob, turn: queue.store.turn(), parent, children: [], tree: parent?.tree ?? {} }
    parent?.children.push(node)
    known.set(`${queue.name}:${id}`, node)
    return node
  })
}

/** Returns the families of the parents. */
async function addTrees(roots: readonly Node[]): Promise<Family[]> {
  if (roots.length === 0) return []
  const levels: (readonly Node[])[] = []
  for (let level = roots; level.length > 0; level = level.flatMap(({ children }) => children))
    levels.push(level)
  // A producer that was too slow for its lease starts again with a longer one.
  for (let leaseMs = abandonedMs; ; leaseMs *= 2) {
    const attempt = new Attempt(levels, leaseMs)
    if (await attempt.run()) return [...attempt.families.values()]
  }
}

class Attempt {
  readonly families = new Map<Node, Family>()
  private readonly queue: JobQueue
  private readonly key: string
  private readonly staged = new Map<Node, StoredJob>()
  private renewedAt = Date.now()

  constructor(
    private readonly levels: readonly (readonly Node[])[],
    private readonly leaseMs: Millis,
  ) {
    this.queue = (levels[0] as [Node])[0].queue
    this.key = keyOf('flow', this.queue.name, this.queue.store.token())
  }

  /** Returns false if another process has aborted the flow. */
  async run(): Promise<boolean> {
    const { store, name } = this.queue
    const queues = [...new Set(this.levels.flat().map(({ queue }) => queue.name))]
    const lease = { rank: Date.now() + this.leaseMs, leaseMs: this.leaseMs }
    const record: FlowRecord = { queue: name, list: 'flows', ...lease, turn: 0, born: store.token(), queues }
    // A retried insert would bring back a record that another process has aborted.
    if (!(await store.swap(this.key, '', record))) return false
    const failures: unknown[] = []
    for (const level of this.levels)
      await inChunks(level, async (node) => {
        if (failures.length > 0 || node.tree.error !== undefined) return
        await Promise.all([
          this.renew(),
          this.stage(node).catch((error) => {
            if (error instanceof JobError) node.tree.error ??= error
            else failures.push(error)
          }),
        ])
      })
    await this.rollBack((node) => failures.length > 0 || node.tree.error !== undefined)
    const isCommitted = failures.length === 0 && (await this.commit(record))
    if (!isCommitted) await this.rollBack(() => true)
    // Parents first, so that a child that finishes at once finds its parent waiting.
    for (const level of this.levels)
      await inChunks(level, async (node) => {
        const stored = this.staged.get(node)
        if (stored !== undefined) await publish(node.queue, stored, node.batch.show)
      })
    await store.remove(this.key)
    if (failures.length > 0) throw failures[0]
    return isCommitted
  }

  /**
   * If the acknowledgement is lost, another process may complete the flow and remove its record before the
   * retry. Unlike an abort, that leaves a tombstone which names the record.
   */
  private async commit({ born }: FlowRecord): Promise<boolean> {
    return (await this.extend({ isCommitted: true })) || this.queue.store.wasRemoved(this.key, born)
  }

  private async renew(): Promise<void> {
    if (!isDue(this.renewedAt + this.leaseMs / 4, this.leaseMs / 4)) return
    this.renewedAt = Date.now()
    await this.extend({})
  }

  private async extend(changes: Partial<FlowRecord>): Promise<boolean> {
    const extended = await this.queue.store.change<FlowRecord>(
      this.key,
      (flow) => flow && { ...flow, ...changes, rank: Date.now() + this.leaseMs },
    )
    return extended !== undefined
  }

  private async rollBack(isMeant: (node: Node) => boolean): Promise<void> {
    await inChunks(
      [...this.staged].filter(([node]) => isMeant(node)),
      async ([node, stored]) => {
        this.staged.delete(node)
        await rollBack(node.queue, stored)
      },
    )
  }

  private async stage(node: Node): Promise<void> {
    const { queue, job, id, children, turn } = node
    const { parent } = job
    const outer = async () =>
      parent?.id === undefined ? undefined : makeParent(queue.sibling(parent.queueKey), parent.id, 'addJob')
    const family = node.parent === undefined ? await outer() : this.families.get(node.parent)
    let wanted = attached(newJob(queue, { ...job, id }, turn), family)
    if (children.length > 0) {
      const expected = new Set(children.map((child) => child.queue.jobKey(child.id))).size
      wanted = { ...asParent(wanted), list: 'waiting-children', rank: wanted.job.timestamp, turn, expected }
    }
    const stored = staged(queue, wanted, { flow: this.key })
    node.batch.hold(id)
    while (!(await queue.store.insert(queue.jobKey(id), stored))) {
      const existing = await queue.settledJob(id, ({ staging }) => staging?.flow === this.key)
      if (existing === undefined) continue
      if (family !== undefined && !(await adopt(queue, existing, parent as ParentKeys, family))) continue
      if (family !== undefined) await syncLink(family, { queue: queue.name, id })
      queue.emit('duplicated', { jobId: id })
      if (children.length > 0) this.families.set(node, await makeParent(queue, id, 'addJob'))
      return
    }
    this.staged.set(node, stored)
    if (children.length > 0) this.families.set(node, familyOf(queue, stored))
    if (family !== undefined) await syncLink(family, { queue: queue.name, id })
  }
}
