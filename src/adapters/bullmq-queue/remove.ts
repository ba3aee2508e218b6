// Removes jobs, together with their logs, markers, links and, on request, their children.
//
// Invariant: a job that other keys refer to first moves to the list `removing`, and is deleted last. Every
// step in between is idempotent and checks the job's `born`, so any process can complete the removal.

import {
  belongsTo,
  type Family,
  familyOf,
  hasLinks,
  linksOf,
  parentFamilyOf,
  releaseIfDone,
  removeLinks,
  syncLink,
} from './children.js'
import { removeLog } from './logs.js'
import { removeMarkerOf } from './markers.js'
import type { JobQueue } from './queue.js'
import { isInTransition, type Removal, type StoredJob } from './records.js'
import { inChunks } from './store.js'

export type RemovalOptions = Omit<Removal, 'from'>

/** Whether a worker holds the job with a lock that has not expired. */
export function isLocked({ list, rank }: StoredJob): boolean {
  return list === 'active' && rank > Date.now()
}

/** Whether deleting the job's key would leave other keys behind. */
export function needsCleanup({ job, hasLog, isParent, end }: StoredJob, keepsMarker = false): boolean {
  if (hasLog || isParent) return true
  // `ending` has already given the result to the parent.
  if (job.parent !== undefined && end?.state !== 'completed') return true
  return job.opts.deduplication !== undefined && !keepsMarker
}

/** Removes a job if it satisfies `isMeant`, and returns it as it was. */
export async function removeJob(
  queue: JobQueue,
  key: string,
  isMeant: (stored: StoredJob) => boolean,
  options: RemovalOptions = {},
): Promise<StoredJob | undefined> {
  const { store } = queue
  let removed: StoredJob | undefined
  const isPlain = (stored: StoredJob) => {
    removed = stored.list !== 'removing' && isMeant(stored) ? stored : undefined
    return removed !== undefined && stored.list !== 'adding' && !needsCleanup(stored, options.keepsMarker)
  }
  const deleted = await store.remove<StoredJob>(key, isPlain)
  if (deleted !== undefined && options.emitsEvent) emitRemoved(queue, deleted, deleted.list)
  if (deleted !== undefined || removed === undefined) return deleted
  const removing = await store.change<StoredJob>(key, (stored) => {
    if (stored === undefined || stored.list === 'removing' || !isMeant(stored)) return undefined
    removed = stored
    const removal = { ...options, from: stored.list }
    return { ...stored, list: 'removing', rank: Date.now(), staging: undefined, removal }
  })
  if (removing === undefined) return undefined
  await completeRemoval(queue, removing)
  return removed
}

export async function completeRemoval(queue: JobQueue, stored: StoredJob): Promise<void> {
  const { from, children, withParent, keepsMarker, emitsEvent } = stored.removal as Removal
  if (!keepsMarker) await removeMarkerOf(queue, stored)
  await leaveParent(queue, stored, withParent)
  if (stored.isParent) {
    if (children !== undefined) await removeChildren(familyOf(queue, stored), children)
    await removeLinks(familyOf(queue, stored))
  }
  if (stored.hasLog) await removeLog(queue, stored)
  const isSame = ({ list, born }: StoredJob) => list === 'removing' && born === stored.born
  const removed = await queue.store.remove(queue.jobKey(stored.job.id), isSame, { undo: from === 'adding' })
  if (removed !== undefined && emitsEvent) emitRemoved(queue, stored, from)
}

function emitRemoved(queue: JobQueue, { job }: StoredJob, prev: string): void {
  queue.emit('removed', { jobId: job.id, prev })
}

async function leaveParent(queue: JobQueue, child: StoredJob, withParent = false): Promise<void> {
  const family = parentFamilyOf(queue, child)
  const link = family && (await syncLink(family, { queue: queue.name, id: child.job.id }))
  if (family === undefined || link === undefined) return
  if (!(withParent && link.isRemoved && family.queue.name === queue.name)) return releaseIfDone(family)
  if (await hasLinks(family, 'unprocessed')) return
  const isWaiting = (parent: StoredJob) =>
    parent.list === 'waiting-children' && familyOf(queue, parent).name === family.name
  await removeJob(queue, queue.jobKey(family.parentId), isWaiting, { withParent })
}

/** Removes the children that no worker holds, and their descendants. */
export async function removeChildren(family: Family, which: 'all' | 'unprocessed'): Promise<void> {
  const states = which === 'all' ? (['unprocessed', 'processed', 'ignored', 'failed'] as const) : [which]
  const isMeant = (stored: StoredJob) =>
    belongsTo(stored, family) && !isLocked(stored) && (which === 'all' || stored.list !== 'failed')
  for (const state of states)
    await inChunks(await linksOf(family, state), async ({ child }) => {
      const queue = family.queue.sibling(child.queue)
      const isFree = (stored: StoredJob) => !isInTransition(stored) && isMeant(stored)
      // A child in `removing` may itself be waiting for this removal.
      if (await queue.settledJob(child.id, ({ list }) => list === 'removing'))
        await removeJob(queue, queue.jobKey(child.id), isFree, { children: which, emitsEvent: true })
    })
}

/** Whether a worker holds the job or one of the descendants that it waits for. */
export async function isTreeLocked(queue: JobQueue, id: string, seen = new Set<string>()): Promise<boolean> {
  const key = queue.jobKey(id)
  const stored = seen.has(key) ? undefined : await queue.store.read<StoredJob>(key)
  seen.add(key)
  if (stored === undefined || isLocked(stored)) return stored !== undefined
  if (!stored.isParent) return false
  for (const { child } of await linksOf(familyOf(queue, stored), 'unprocessed'))
    if (await isTreeLocked(queue.sibling(child.queue), child.id, seen)) return true
  return false
}
