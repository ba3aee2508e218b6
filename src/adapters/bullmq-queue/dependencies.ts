// Reads the children of a parent in the shapes that BullMQ and dashboards expect.

import type { DependenciesOpts, IQueueBackend, JobJson } from 'bullmq'
import { countLinks, type Family, familyOf, type Link, linksOf, textOf } from './children.js'
import type { JobQueue } from './queue.js'
import { type ChildState, jsonOf, keyOf, type StoredJob } from './records.js'

const pageDefault = 20

async function findFamily(queue: JobQueue, id: string): Promise<Family | undefined> {
  const stored = await queue.store.read<StoredJob>(queue.jobKey(id))
  return stored?.isParent ? familyOf(queue, stored) : undefined
}

async function childrenOf(
  queue: JobQueue,
  id: string,
  state: ChildState,
  start?: number,
  count?: number,
): Promise<Link[]> {
  const family = await findFamily(queue, id)
  return family === undefined ? [] : linksOf(family, state, start, count)
}

export async function countChildren(queue: JobQueue, id: string, state: ChildState): Promise<number> {
  const family = await findFamily(queue, id)
  return family === undefined ? 0 : countLinks(family, state)
}

function valuesOf<T>(links: readonly Link[], parse: (text: string) => T): Record<string, T> {
  return Object.fromEntries(links.map(({ child, value = 'null' }) => [textOf(child), parse(value)]))
}

const namesOf = (links: readonly Link[]) => links.map(({ child }) => textOf(child))

/** The results of processed children, or the failure reasons of ignored ones, by the key of the child. */
export async function childValues(
  queue: JobQueue,
  id: string,
  state: 'processed' | 'ignored',
): Promise<Record<string, string>> {
  return valuesOf(await childrenOf(queue, id, state), String)
}

export type Dependencies = Awaited<ReturnType<IQueueBackend['getDependencies']>>

/** Returns all children, or one page for each state that `options` names. */
export async function dependenciesOf(
  queue: JobQueue,
  id: string,
  options: DependenciesOpts = {},
): Promise<Dependencies> {
  const isWhole = !(options.processed || options.unprocessed || options.ignored || options.failed)
  const page = async (state: 'processed' | 'unprocessed' | 'ignored' | 'failed') => {
    if (isWhole) return { children: await childrenOf(queue, id, state), next: undefined }
    const wanted = options[state]
    if (wanted === undefined) return undefined
    const { cursor = 0, count = pageDefault } = wanted
    const children = await childrenOf(queue, id, state, cursor, count)
    return { children, next: children.length < count ? 0 : cursor + count }
  }
  const [processed, unprocessed, ignored, failed] = await Promise.all([
    page('processed'),
    page('unprocessed'),
    page('ignored'),
    page('failed'),
  ])
  return {
    ...(processed && { processed: valuesOf(processed.children, JSON.parse) }),
    ...(processed?.next !== undefined && { nextProcessedCursor: processed.next }),
    ...(unprocessed && { unprocessed: namesOf(unprocessed.children) }),
    ...(unprocessed?.next !== undefined && { nextUnprocessedCursor: unprocessed.next }),
    ...(ignored && { ignored: valuesOf(ignored.children, String) }),
    ...(ignored?.next !== undefined && { nextIgnoredCursor: ignored.next }),
    ...(failed && { failed: namesOf(failed.children) }),
    ...(failed?.next !== undefined && { nextFailedCursor: failed.next }),
  }
}

export interface ChildrenPage {
  readonly cursor: string
  readonly items: { id: string; v?: unknown }[]
  readonly total: number
  readonly jobs?: JobJson[]
}

/** One page of children. `key` is the key of the parent followed by `:processed` or `:dependencies`. */
export async function pageOfChildren(
  queue: JobQueue,
  key: string,
  { start, end, fetchJobs }: { readonly start: number; readonly end: number; readonly fetchJobs?: boolean },
): Promise<ChildrenPage> {
  const isProcessed = key.endsWith(':processed')
  const id = key.slice(queue.name.length + 1, key.lastIndexOf(':'))
  const state = isProcessed ? 'processed' : 'unprocessed'
  const count = end < 0 ? undefined : end - start + 1
  const [children, total] = await Promise.all([
    childrenOf(queue, id, state, start, count),
    countChildren(queue, id, state),
  ])
  const items = children.map(({ child, value = 'null' }) => ({
    id: textOf(child),
    ...(isProcessed && { v: JSON.parse(value) as unknown }),
  }))
  if (!fetchJobs) return { cursor: '0', items, total }
  const jobs = await Promise.all(
    children.map(({ child }) => queue.store.read<StoredJob>(keyOf('job', child.queue, child.id))),
  )
  return { cursor: '0', items, total, jobs: jobs.filter((stored) => stored !== undefined).map(jsonOf) }
}
