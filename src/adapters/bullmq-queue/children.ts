// The links between a parent and its children, and the release of the parent. Each link is a value of its own
// in one of the parent's lists, which names the state of the child.
//
// Invariant: a link is derived from the child's record and written by compare-and-swap, so any process may
// synchronize it at any time. A child leaves a transition only after its link has been synchronized.

import { childFailed, childMissing, isDeferredFailure } from './deferred-failures.js'
import { JobError } from './job-error.js'
import type { JobQueue } from './queue.js'
import {
  type ChildState,
  childStates,
  delayed,
  type JobName,
  keyOf,
  type Place,
  type StoredJob,
  waiting,
} from './records.js'
import { inChunks } from './store.js'

export interface Link extends Place {
  /** The queue of the parent. */
  readonly queue: string
  /** Absent in older records, where the family is the id of the parent. */
  readonly parentId?: string
  readonly child: JobName
  /** The token of the child's attachment. */
  readonly token?: string | undefined
  /** The result of the child as JSON, or its failure reason. */
  readonly value?: string | undefined
  /** The child was removed while the parent still waited for it. */
  readonly isRemoved?: boolean
  /** The outcome of the previous child with this id. It applies again if the new child is rolled back. */
  readonly earlier?: { readonly state: ChildState; readonly value: string | undefined } | undefined
}

/** One instance of a parent. A later job with the same id has a different `name`, and so different links. */
export interface Family {
  readonly queue: JobQueue
  readonly parentId: string
  readonly name: string
}

export const textOf = ({ queue, id }: JobName) => `${queue}:${id}`
export const stateOf = ({ list }: Link) => list.slice(0, list.indexOf(':')) as ChildState
const listOf = ({ name }: Family, state: ChildState) => `${state}:${name}` as const
const linkKey = ({ queue, name }: Family, child: JobName) =>
  keyOf('child', queue.name, `${name}:${textOf(child)}`)

export function familyOf(queue: JobQueue, { job, family }: StoredJob): Family {
  return { queue, parentId: job.id, name: family ?? job.id }
}

export function parentFamilyOf(
  queue: JobQueue,
  { job: { parent }, attachment }: StoredJob,
): Family | undefined {
  if (parent?.id === undefined) return undefined
  return { queue: queue.sibling(parent.queueKey), parentId: parent.id, name: attachment?.family ?? parent.id }
}

export function asParent(stored: StoredJob): StoredJob {
  return stored.isParent ? stored : { ...stored, isParent: true, family: `#${stored.born}` }
}

function heads(stored: StoredJob | undefined, { name }: Family): stored is StoredJob {
  return stored !== undefined && stored.list !== 'removing' && (stored.family ?? stored.job.id) === name
}

export function belongsTo(stored: StoredJob | undefined, family: Family): stored is StoredJob {
  const parent = stored?.job.parent
  return parent?.queueKey === family.queue.name && (stored?.attachment?.family ?? parent.id) === family.name
}

export async function parentOf(family: Family): Promise<StoredJob | undefined> {
  const stored = await family.queue.store.read<StoredJob>(family.queue.jobKey(family.parentId))
  return heads(stored, family) ? stored : undefined
}

/** Prepares a job to have children. Throws if it does not exist. */
export async function makeParent(queue: JobQueue, id: string, command: string): Promise<Family> {
  let parent: StoredJob | undefined
  const changed = await queue.store.change<StoredJob>(queue.jobKey(id), (found) => {
    if (found === undefined || found.list === 'removing')
      throw new JobError(-5, `${queue.name}:${id}`, command)
    parent = found
    return found.isParent ? undefined : asParent(found)
  })
  return familyOf(queue, changed ?? (parent as StoredJob))
}

// Links

/** The job's list, apart from the transitions that end or remove it. */
const settledListOf = ({ list, end, removal }: StoredJob) => end?.state ?? removal?.from ?? list

function outcomeOf(child: StoredJob): Pick<Link, 'value' | 'isRemoved'> & { state: ChildState } {
  const { job, removal } = child
  const state = settledListOf(child)
  const { fpof, cpof, idof, rdof } = job.parent ?? {}
  if (state === 'completed') return { state: 'processed', value: job.returnvalue }
  if (state === 'failed' && fpof) return { state: 'failed' }
  if (state === 'failed' && (cpof || idof)) return { state: 'ignored', value: job.failedReason ?? '' }
  if (state === 'failed' && rdof) return { state: 'forgotten' }
  if (removal === undefined) return { state: 'unprocessed' }
  return state === 'adding' ? { state: 'lost' } : { state: 'forgotten', isRemoved: true }
}

/** The link that the child's record calls for, or undefined if the stored link is right. */
function derive(
  family: Family,
  name: JobName,
  link: Link | undefined,
  child: StoredJob | undefined,
): Link | undefined {
  const known = link && stateOf(link)
  const base = { queue: family.queue.name, parentId: family.parentId, child: name, rank: 0 }
  const turn = family.queue.store.turn()
  if (!belongsTo(child, family))
    return known === 'unprocessed' ? { ...base, list: listOf(family, 'lost'), turn } : undefined
  const { state, ...details } = outcomeOf(child)
  const token = child.attachment?.token
  // A restored link can hold the result of another run, which the run that is ending replaces.
  const isEnding = child.list === 'ending'
  const isCurrent = known === state && (!isEnding || link?.value === details.value)
  if (link?.token === token && (isCurrent || known === 'forgotten')) return undefined
  // A backup can hold the staged child together with its later result.
  const isNew = child.list === 'adding' && child.staging?.retriedFrom === undefined
  if (isNew && link !== undefined && link.token === token) return undefined
  // Another process may have published that child meanwhile. Only a retry or a failure drops the result.
  const hasResult = link?.token === token && (known === 'processed' || known === 'ignored')
  if (hasResult && state === 'unprocessed' && child.list !== 'adding' && !isEnding) return undefined
  // A restored child that fails without running has not replaced its result. A retry drops the result first.
  if (hasResult && settledListOf(child) === 'failed' && isDeferredFailure(child.job.failedReason))
    return undefined
  // An attempt to add the child again was rolled back, which must not erase the earlier result.
  if (state === 'lost' && known !== 'unprocessed') return undefined
  if (state === 'lost' && link?.earlier !== undefined)
    return { ...base, list: listOf(family, link.earlier.state), value: link.earlier.value, turn, token }
  const wanted = { ...base, ...details, list: listOf(family, state), turn, token }
  if (state !== 'unprocessed' || link?.token === token) return wanted
  // A link that is missing from a backup must still predate the release of its parent.
  return { ...wanted, turn: child.attachment?.turn ?? turn, earlier: link && lastOutcomeOf(link) }
}

function lastOutcomeOf(link: Link): Link['earlier'] {
  const state = stateOf(link)
  return state === 'unprocessed' ? link.earlier : { state, value: link.value }
}

/** Brings a link up to date with the child's record. Returns undefined if there is no link or no parent. */
export async function syncLink(family: Family, name: JobName): Promise<Link | undefined> {
  const { store } = family.queue
  const key = linkKey(family, name)
  for (;;) {
    // The link is read first: if the child changes after that, so does the version of the link.
    const { value: link, version } = await store.inspect<Link>(key)
    const { value: child } = await store.inspect<StoredJob>(keyOf('job', name.queue, name.id))
    const wanted = (await parentOf(family)) && derive(family, name, link, child)
    if (wanted !== undefined && !(await store.swap(key, version, wanted))) continue
    if ((await parentOf(family)) !== undefined) return wanted ?? link
    // The removal of the parent may have listed its links before this one was written.
    if ((wanted ?? link) !== undefined) await store.remove(key)
    return undefined
  }
}

/** Synchronizes the link of a child with its parent, and applies the outcome to the parent. */
export async function notifyParent(queue: JobQueue, child: StoredJob): Promise<void> {
  const family = parentFamilyOf(queue, child)
  if (family !== undefined) await updateParent(family, { queue: queue.name, id: child.job.id }, child)
}

export async function updateParent(family: Family, name: JobName, child?: StoredJob): Promise<void> {
  const link = await syncLink(family, name)
  if (link !== undefined) await applyLink(family, link, child)
}

async function applyLink(family: Family, link: Link, child: StoredJob | undefined): Promise<void> {
  const state = stateOf(link)
  if (state === 'failed') await failParent(family, childFailed(textOf(link.child)))
  else if (state === 'ignored' && child?.job.parent?.cpof) await release(family, () => ({}))
  else if (state !== 'unprocessed') await releaseIfDone(family)
}

/** The parent stops waiting for a child that lives on. Returns false if it was not waiting for that child. */
export async function forgetChild(family: Family, child: JobName): Promise<boolean> {
  const forgotten = await family.queue.store.change<Link>(linkKey(family, child), (link) =>
    link?.list === listOf(family, 'unprocessed') ? { ...link, list: listOf(family, 'forgotten') } : undefined,
  )
  return forgotten !== undefined
}

export async function waitsFor(family: Family, child: JobName): Promise<boolean> {
  const link = await family.queue.store.read<Link>(linkKey(family, child))
  return link?.list === listOf(family, 'unprocessed')
}

export async function hasLinks(family: Family, state: ChildState): Promise<boolean> {
  return (await family.queue.lists.first(listOf(family, state), 1)).length > 0
}

export function countLinks(family: Family, state: ChildState): Promise<number> {
  return family.queue.lists.count(listOf(family, state))
}

const linkKeys = (family: Family, state: ChildState) => family.queue.lists.all(listOf(family, state))

/** The links in one state, in the order in which they reached it. */
export async function linksOf(
  family: Family,
  state: ChildState,
  start = 0,
  count = Number.MAX_SAFE_INTEGER,
): Promise<Link[]> {
  const { lists, store } = family.queue
  const keys = await lists.page(listOf(family, state), start, count, false)
  return (await inChunks(keys, (key) => store.read<Link>(key))).filter((link) => link !== undefined)
}

export async function removeLinks(family: Family): Promise<void> {
  // A link may move to a list that has been emptied already.
  for (let isEmpty = false; !isEmpty;) {
    const keys = (await Promise.all(childStates.map((state) => linkKeys(family, state)))).flat()
    await inChunks(keys, (key) => family.queue.store.remove(key))
    isEmpty = keys.length === 0
  }
}

// Releasing the parent

/** A `failed` link does not let the parent run, even before that failure has been applied to it. */
const releasingStates = ['processed', 'ignored', 'forgotten'] as const
const settledStates = [...releasingStates, 'failed'] as const

/** Counts the children that were accepted, never too many, although their links move meanwhile. */
export async function countAccepted(family: Family): Promise<number> {
  const { store } = family.queue
  const keys = new Set<string>()
  await inChunks(await linksOf(family, 'unprocessed'), async ({ child }) => {
    const stored = await store.read<StoredJob>(keyOf('job', child.queue, child.id))
    if ((stored?.removal?.from ?? stored?.list) !== 'adding') keys.add(linkKey(family, child))
  })
  for (const state of settledStates) for (const key of await linkKeys(family, state)) keys.add(key)
  for (const key of await linkKeys(family, 'lost')) keys.delete(key)
  return keys.size
}

/** Whether at least `expected` children have released the parent. Only a restore can lose an outcome. */
async function hasReleases(family: Family, expected = 0): Promise<boolean> {
  let missing = expected
  for (const state of releasingStates) if (missing > 0) missing -= await countLinks(family, state)
  return missing <= 0
}

/** Queues a parent that waits for its children if none of them is unprocessed. */
export async function releaseIfDone(family: Family): Promise<void> {
  // The lists are counted one after another, so a child that is being retried can escape one count.
  for (let tries = 1; ; tries++) {
    const parent = await parentOf(family)
    const releasedAt = family.queue.store.turn()
    if (parent?.list !== 'waiting-children' || (await hasLinks(family, 'unprocessed'))) return
    // The failure of a child may be linked already, but not yet applied to the parent.
    const [failed] = await linksOf(family, 'failed', 0, 1)
    if (failed !== undefined) return applyLink(family, failed, undefined)
    const isComplete = await hasReleases(family, parent.expected)
    if (!isComplete && tries < 4) continue
    await release(family, ({ turn, job }) => {
      if (turn !== parent.turn) return undefined
      return isComplete ? { releasedAt } : { job: { ...job, delay: 0, deferredFailure: childMissing } }
    })
    return
  }
}

async function release(
  family: Family,
  changes: (parent: StoredJob) => Partial<StoredJob> | undefined,
): Promise<void> {
  const { queue, parentId } = family
  const turn = queue.store.turn()
  const stored = await queue.store.change<StoredJob>(queue.jobKey(parentId), (found) => {
    const changed = heads(found, family) && found.list === 'waiting-children' && changes(found)
    if (!changed) return undefined
    const parent = { ...found, releasedAt: undefined, ...changed }
    const { delay = 0, priority = 0 } = parent.job
    return delay > 0 ? delayed(parent, turn, Date.now() + delay) : waiting(parent, turn, priority === 0)
  })
  if (stored !== undefined) queue.announceMove(stored, 'waiting-children')
}

/** Marks the parent so that the next worker to take it fails it. */
async function failParent(family: Family, deferredFailure: string): Promise<void> {
  const { queue, parentId } = family
  const turn = queue.store.turn()
  let isReleased = false
  const stored = await queue.store.change<StoredJob>(queue.jobKey(parentId), (found) => {
    if (!heads(found, family) || (found.end?.state ?? found.list) === 'failed') return undefined
    isReleased = found.list === 'waiting-children' || found.list === 'delayed'
    const delay = found.list === 'delayed' ? 0 : (found.job.delay ?? 0)
    const parent = { ...found, releasedAt: undefined, job: { ...found.job, delay, deferredFailure } }
    if (!isReleased) return parent
    return delay > 0 ? delayed(parent, turn, Date.now() + delay) : waiting(parent, turn, !found.job.priority)
  })
  if (stored !== undefined && isReleased) queue.announceMove(stored, 'waiting-children')
}

/** Whether the links contradict the release of a parent, as they can after a restore or a concurrent add. */
export async function isReleasedEarly(queue: JobQueue, parent: StoredJob): Promise<boolean> {
  if (parent.releasedAt === undefined) return false
  const family = familyOf(queue, parent)
  const oldest = await queue.lists.head<Link>(listOf(family, 'unprocessed'))
  if (oldest === undefined) return !(await hasReleases(family, parent.expected))
  if (oldest.turn <= parent.releasedAt) return true
  // Children that were added after the release do not hold the parent back, but their links may be stale.
  await verifyLinks(family)
  const unprocessed = await countLinks(family, 'unprocessed')
  return !(await hasReleases(family, (parent.expected ?? 0) - unprocessed))
}

/** Checks that every child the parent waits for exists and is unfinished, and corrects the other links. */
export async function verifyLinks(family: Family): Promise<void> {
  await inChunks(await linksOf(family, 'unprocessed'), async ({ child: name }) => {
    const child = await family.queue.store.read<StoredJob>(keyOf('job', name.queue, name.id))
    if (belongsTo(child, family) && outcomeOf(child).state === 'unprocessed') return
    await updateParent(family, name, child)
  })
}

/** Repairs a waiting parent whose record, links and children were backed up at different moments. */
export async function auditParent(family: Family): Promise<void> {
  await verifyLinks(family)
  const [failed] = await linksOf(family, 'failed', 0, 1)
  if (failed === undefined) await releaseIfDone(family)
  else await applyLink(family, failed, undefined)
}
