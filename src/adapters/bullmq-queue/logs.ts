// The log of a job: a head record with the newest lines (`rows`), and immutable parts that hold the older
// lines.
//
// Invariant: one conditional write of the head commits each change. A part is written before the head lists
// it, and removed after the head has dropped it.

import { JobError } from './job-error.js'
import type { JobQueue } from './queue.js'
import { keyOf, type StoredJob } from './records.js'
import { inChunks } from './store.js'

/** The head is rewritten by every append, so its lines are moved to a part when they exceed this size. */
const headBytesMax = 32 * 1024

interface Part {
  readonly key: string
  readonly count: number
  /** The number of leading lines that `keepLogs` has dropped. */
  readonly skip: number
}

export interface LogHead {
  /** The `born` of the job. Absent in older records. */
  readonly owner?: string
  readonly parts?: readonly Part[]
  readonly rows: readonly string[]
}

export interface Append {
  readonly row: string
  /** The number of lines to keep, or 0 for all. */
  readonly kept: number
}

const headKey = (queue: JobQueue, id: string) => keyOf('log', queue.name, id)
const countOf = ({ parts = [], rows }: LogHead) => parts.reduce((sum, part) => sum + part.count, rows.length)

function ownedBy(head: LogHead | undefined, { born }: StoredJob): LogHead {
  return head !== undefined && (head.owner ?? born) === born ? head : { rows: [] }
}

function lastRows(head: LogHead, kept: number): LogHead {
  let excess = Math.max(countOf(head) - kept, 0)
  const parts: Part[] = []
  for (const { key, count, skip } of head.parts ?? []) {
    if (count > excess) parts.push({ key, count: count - excess, skip: skip + excess })
    excess = Math.max(excess - count, 0)
  }
  return { parts, rows: head.rows.slice(excess) }
}

/** Splits lines into groups that fit a value. Only the last group can be below the limit of the head. */
function groupsOf(rows: readonly string[], bytesMax: number): string[][] {
  const groups: string[][] = [[]]
  let bytes = 0
  for (const row of rows) {
    const size = Buffer.byteLength(row) + 5
    if (bytes > 0 && bytes + size > bytesMax) {
      groups.push([])
      bytes = 0
    }
    groups.at(-1)?.push(row)
    bytes += size
  }
  if (bytes > bytesMax) groups.push([])
  return groups
}

async function rewrite(queue: JobQueue, stored: StoredJob, next: (head: LogHead) => LogHead): Promise<void> {
  const { store, name } = queue
  const { born, job } = stored
  const key = headKey(queue, job.id)
  for (let isWritten = false; !isWritten;) {
    const { value, version } = await store.inspect<LogHead>(key)
    if ((await store.read<StoredJob>(queue.jobKey(job.id)))?.born !== born) break
    const before = ownedBy(value, stored)
    const wanted = next(before)
    const groups = groupsOf(wanted.rows, Math.min(headBytesMax, store.valueBytesMax / 4))
    const rows = groups.pop()
    const sealed = await inChunks(groups, async (group) => {
      const token = store.token()
      const part = { key: keyOf('log-part', name, token), count: group.length, skip: 0 }
      const record = {
        queue: name,
        list: `log:${born}`,
        rank: 0,
        turn: 0,
        jobId: job.id,
        rows: group,
        born: token,
      }
      await store.insert(part.key, record, { isForRunningJob: true })
      return part
    })
    const parts = [...(wanted.parts ?? []), ...sealed]
    isWritten = await store.swap(key, version, { owner: born, parts, rows })
    // A write whose acknowledgement was lost can look like a lost race, so the head decides which parts stay.
    const current = isWritten ? parts : (await store.inspect<LogHead>(key)).value?.parts
    const listed = new Set(current?.map((part) => part.key))
    const unused = (isWritten ? (before.parts ?? []) : sealed).filter((part) => !listed.has(part.key))
    await inChunks(unused, (part) => store.remove(part.key))
  }
  // The job may have been removed, and its log with it, before this write arrived.
  const now = await store.read<StoredJob>(queue.jobKey(job.id))
  if (now?.born !== born || now.list === 'removing') await removeLog(queue, stored)
}

/** Appends lines in one write, and returns the length of the log after each of them. */
export async function appendToLog(
  queue: JobQueue,
  id: string,
  appends: readonly Append[],
): Promise<number[]> {
  let owner: StoredJob | undefined
  await queue.store.change<StoredJob>(queue.jobKey(id), (stored) => {
    if (stored === undefined || stored.list === 'removing') throw new JobError(-1, id, 'addLog')
    owner = stored
    return stored.hasLog ? undefined : { ...stored, hasLog: true }
  })
  let lengths: number[] = appends.map(() => 0)
  await rewrite(queue, owner as StoredJob, (head) => {
    let length = countOf(head)
    lengths = appends.map(({ kept }) => {
      length = kept > 0 ? Math.min(length + 1, kept) : length + 1
      return length
    })
    return lastRows({ ...head, rows: head.rows.concat(appends.map(({ row }) => row)) }, length)
  })
  return lengths
}

export async function trimLog(queue: JobQueue, id: string, kept: number): Promise<void> {
  const stored = await queue.store.read<StoredJob>(queue.jobKey(id))
  if (stored?.hasLog) await rewrite(queue, stored, (head) => lastRows(head, kept))
}

export async function removeLog(queue: JobQueue, { born, job }: StoredJob): Promise<void> {
  const { store, lists } = queue
  await store.remove<LogHead>(headKey(queue, job.id), ({ owner = born }) => owner === born)
  await inChunks(await lists.all(`log:${born}`), (key) => store.remove(key))
}

/** Both bounds are inclusive, and negative bounds count from the end. Only the needed parts are read. */
export async function readLog(
  queue: JobQueue,
  id: string,
  start: number,
  end: number,
  isAscending: boolean,
): Promise<{ logs: string[]; count: number }> {
  const { store } = queue
  const stored = await store.read<StoredJob>(queue.jobKey(id))
  if (stored === undefined) return { logs: [], count: 0 }
  const head = ownedBy(await store.read<LogHead>(headKey(queue, id)), stored)
  const count = countOf(head)
  const first = Math.max(start < 0 ? count + start : start, 0)
  const after = Math.min((end < 0 ? count + end : end) + 1, count)
  const [from, to] = isAscending ? [first, after] : [count - after, count - first]
  const pages: (readonly string[])[] = []
  let offset = 0
  const wanted = (rows: readonly string[]) => rows.slice(Math.max(from - offset, 0), Math.max(to - offset, 0))
  for (const part of head.parts ?? []) {
    if (offset < to && offset + part.count > from)
      pages.push(wanted((await store.read<LogHead>(part.key))?.rows.slice(part.skip) ?? []))
    offset += part.count
  }
  const logs = [...pages, wanted(head.rows)].flat()
  return { logs: isAscending ? logs : logs.reverse(), count }
}
