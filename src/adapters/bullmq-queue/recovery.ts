// Completes the operations that a dead process left unfinished, and repairs inconsistencies between keys.
// Workers run this periodically. It also repairs a restored queue: a backup reads each key at a different
// moment, so it can hold combinations that never existed together.
//
// Invariant: every step here is also safe while the original process is still alive and merely slow.

import type { Millis } from '../../base/units.js'
import { auditParent, familyOf, type Link, parentOf } from './children.js'
import { isDue } from './clock.js'
import { currentMarker, holdingJobs } from './deduplication.js'
import { completeEnd } from './ending.js'
import type { LogHead } from './logs.js'
import type { Marker } from './markers.js'
import type { JobQueue } from './queue.js'
import { idOf, keyOf, type Place, type StoredJob, transitions } from './records.js'
import { completeRemoval } from './remove.js'
import { auditScheduler } from './schedulers.js'
import { abandonedMs, completeAddition, type FlowRecord, flowVerdict, hasLeaseEnded } from './staging.js'
import { inChunks } from './store.js'

const auditEveryMs: Millis = 600_000

/** Returns false if the job belongs to a flow that is still being added. */
export async function completeTransition(queue: JobQueue, stored: StoredJob): Promise<boolean> {
  if (stored.list === 'adding') return completeAddition(queue, stored)
  if (stored.list === 'ending') await completeEnd(queue, stored)
  if (stored.list === 'removing') await completeRemoval(queue, stored)
  return true
}

async function completeAll(
  queue: JobQueue,
  keys: readonly string[],
  isMeant = (_: StoredJob) => true,
): Promise<void> {
  await inChunks(keys, async (key) => {
    const { value } = await queue.store.inspect<StoredJob>(key)
    if (value !== undefined && isMeant(value)) await completeTransition(queue, value)
  })
}

/** Completes the transitions that began at least `ageMs` ago, and the flows whose lease has expired. */
export async function completeAbandoned(queue: JobQueue, ageMs = abandonedMs): Promise<void> {
  const { lists, store } = queue
  // A transition that began in the future predates a step of the wall clock.
  const parts = ageMs > 0 ? [{ to: Date.now() - ageMs + 1 }, { from: Date.now() + ageMs }] : [{}]
  const [flows, ...jobs] = await Promise.all([
    lists.all('flows'),
    ...transitions.flatMap((list) => parts.map((ranks) => lists.all(list, ranks))),
  ])
  await completeAll(queue, jobs.flat())
  for (const key of flows) {
    const flow = await store.read<FlowRecord>(key)
    if (flow === undefined || (ageMs > 0 && !hasLeaseEnded(flow))) continue
    if ((await flowVerdict(queue, key)) === undefined) continue
    for (const member of flow.queues.map((name) => queue.sibling(name)))
      await completeAll(member, await member.lists.all('adding'), ({ staging }) => staging?.flow === key)
    // The producer takes this tombstone as proof of its commit.
    await store.remove<FlowRecord>(key, ({ isCommitted }) => isCommitted === true)
  }
}

/** Repairs the schedulers, deduplication markers and parents whose related records are missing. */
async function audit(queue: JobQueue): Promise<void> {
  const { lists, store, name } = queue
  const each = async (keys: readonly string[], check: (key: string) => Promise<unknown>) => {
    // One at a time, to leave capacity for the workers.
    for (const key of keys) if (!queue.isClosed) await check(key)
  }
  await each(await lists.all('schedulers'), (key) => auditScheduler(queue, idOf(key, 'scheduler', name)))
  await each(await lists.all('markers', holdingJobs), (key) => currentMarker(queue, idOf(key, 'once', name)))
  await each(await lists.all('waiting-children'), async (key) => {
    const parent = await store.read<StoredJob>(key)
    if (parent?.list === 'waiting-children') await auditParent(familyOf(queue, parent))
  })
}

/** Audits a queue in the background when the first worker of this thread starts, and then periodically. */
export class Auditor {
  private dueAt: Millis = 0

  startIfDue(queue: JobQueue, report: (error: unknown) => void): void {
    if (this.dueAt === Number.POSITIVE_INFINITY || !isDue(this.dueAt, auditEveryMs)) return
    this.dueAt = Number.POSITIVE_INFINITY
    audit(queue).then(
      () => {
        this.dueAt = Date.now() + auditEveryMs
      },
      (error) => {
        this.dueAt = 0
        if (!queue.isClosed) report(error)
      },
    )
  }
}

type Attached = Partial<Link & LogHead & Marker>
const attachedKinds = ['log', 'log-part', 'child', 'once'] as const

async function isOrphan(
  queue: JobQueue,
  kind: (typeof attachedKinds)[number],
  id: string,
  value: Attached,
): Promise<boolean> {
  const scope = (value as Place).list?.slice((value as Place).list.indexOf(':') + 1)
  if (kind === 'child') return !(await parentOf({ queue, parentId: value.parentId ?? scope, name: scope }))
  const job = await queue.store.read<StoredJob>(queue.jobKey(kind === 'log' ? id : (value.jobId as string)))
  return job === undefined || job.born !== (kind === 'log' ? (value.owner ?? job.born) : scope)
}

/** Removes up to `most` logs, links and markers whose job does not exist. Returns their number. */
export async function removeOrphans(
  queue: JobQueue,
  most: number,
  withMarkersInForce = false,
): Promise<number> {
  const { store, name } = queue
  let removed = 0
  for (const kind of attachedKinds)
    for await (const key of store.keys(keyOf(kind, name, ''))) {
      if (removed >= most) return removed
      if ((await store.read(key)) === undefined) continue
      const { value, version } = await store.inspect<Attached>(key)
      // With colons in prefixes, the keys of another queue can start with the name of this one.
      if (value === undefined || (value.queue ?? name) !== name) continue
      const id = idOf(key, kind, name)
      if (kind === 'once' && !withMarkersInForce) {
        if (await isStaleMarker(queue, id, value as Marker)) removed++
      } else if (kind === 'once' || (await isOrphan(queue, kind, id, value)))
        if (await store.swap(key, version, undefined)) removed++
    }
  return removed
}

/**
 * Verifying a marker removes it if it is stale. A marker in the old format does not name its queue, so it may
 * belong to another queue whose name starts with this one's.
 */
async function isStaleMarker(queue: JobQueue, id: string, { queue: owner, until }: Marker): Promise<boolean> {
  if (owner === undefined && id.includes(':') && (until === 0 || until > Date.now())) return false
  return (await currentMarker(queue, id)).marker === undefined
}
