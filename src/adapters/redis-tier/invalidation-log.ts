// A log of the invalidations by all processes that share a cache, stored in a Redis stream. An entry lists
// the tags that it invalidates, so its size does not depend on the number of values. Each value records the
// last entry that its writer knew (its epoch), and is invalid if a later entry names one of its tags.
//
// Invariant: a missing entry never makes a value appear valid, because a value is invalid unless its epoch is
// an entry of the current log. An empty log is started with an entry that names no tag.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { How } from '../../runtime/shared/invalidations.js'
import { within } from '../../runtime/threads/within.js'
import type { RedisCommands } from './client.js'
import { decodeTags } from './record.js'
import { appendEntry } from './writes.js'

/** An invalidation of these tags, or of all values if `tags` is undefined. */
export interface Invalidation {
  readonly tags: readonly string[] | undefined
  readonly how: How
}

interface StreamEntry extends Invalidation {
  readonly id: bigint
  readonly writer: Buffer
}

/** Redis keeps at least this many entries, and this process keeps at most this many tags and IDs. */
export const entriesMax = 10_000

export class InvalidationLog {
  /** The ID of the last entry that was read, or 0 if the log must be read from its start. */
  private position = 0n
  /** The ID of the last entry for each tag. */
  private readonly tags = new Map<string, bigint>()
  /** The IDs of the latest entries, oldest first. */
  private readonly ids = new Set<bigint>()
  /** The last ID that was dropped from `ids`. */
  private droppedId = -1n
  /** Values with an earlier epoch are invalid. */
  private floor = 0n
  /** The read in flight. It never rejects. */
  private running: Promise<void> | undefined
  /** The read that starts when the running one has ended. */
  private next: Promise<void> | undefined
  /** The ID of the last entry that was applied, or 0 before the first read. New values are marked with it. */
  epoch = 0n

  constructor(
    private readonly redis: Pick<RedisCommands, 'send'>,
    private readonly key: Buffer,
    private readonly writer: Buffer,
    private readonly timeout: Millis,
    /** Called for each entry from another process, and with undefined if entries may have been missed. */
    private readonly onInvalidation: (invalidation: Invalidation | undefined) => void,
  ) {}

  isVoid({ epoch, tags }: { readonly epoch: bigint; readonly tags: readonly string[] }): boolean {
    // The IDs of a lost log need not be lower than those of its successor, since they come from a clock.
    if (epoch < this.floor || (epoch > this.droppedId && !this.ids.has(epoch))) return true
    return tags.some((tag) => (this.tags.get(tag) ?? 0n) > epoch)
  }

  /** Catches up with the log. Calls share a read, but never one that began before them. */
  read(): Promise<void> {
    if (this.next !== undefined) return this.next
    if (this.running === undefined) return this.startRead()
    // A command to a server that has vanished may never settle.
    this.next = within(this.running, { ms: this.timeout }).then(() => {
      this.next = undefined
      return this.startRead()
    })
    return this.next
  }

  private startRead(): Promise<void> {
    const read = this.readNew(true)
    const end = () => {
      if (this.running === running) this.running = undefined
    }
    const running = read.then(end, end)
    this.running = running
    return read
  }

  /** Reads the new entries, and rereads the last known one: if that is gone, others may be missing too. */
  private async readNew(mayStartLog: boolean): Promise<void> {
    const { position } = this
    const reply = await this.redis.send(['XRANGE'], this.key, [position ? idOf(position) : '-', '+'])
    // An overdue read has overlapped with this one, and has been applied first.
    if (position !== this.position) return this.readNew(mayStartLog)
    const entries = (reply as unknown[]).map(entryOf)
    const first = entries[0]?.id
    if (position && first !== position) {
      this.position = 0n
      this.onInvalidation(undefined)
      return this.readNew(mayStartLog)
    }
    if (first === undefined) {
      if (!mayStartLog) throw new RingspunError('tier-failed', 'Redis does not keep the invalidation log')
      await this.append({ tags: [], how: 'stale' })
      return this.readNew(false)
    }
    // The first read only establishes the position from which entries are reported.
    const unseen = this.epoch ? entries.filter(({ id }) => !this.ids.has(id)) : []
    if (!position) this.startAt(first)
    this.apply(entries)
    for (const entry of unseen) if (!entry.writer.equals(this.writer)) this.onInvalidation(entry)
  }

  /** Discards the state of any previous log. */
  private startAt(first: bigint): void {
    this.tags.clear()
    this.ids.clear()
    this.droppedId = -1n
    this.floor = first
  }

  private apply(entries: readonly StreamEntry[]): void {
    for (const entry of entries) {
      this.note(entry)
      this.position = entry.id
    }
    this.epoch = this.position
    for (const id of this.ids) {
      if (this.ids.size <= entriesMax) break
      this.ids.delete(id)
      this.droppedId = id
    }
  }

  private note({ id, tags }: Pick<StreamEntry, 'id' | 'tags'>): void {
    this.ids.add(id)
    if (tags === undefined) {
      if (id > this.floor) this.floor = id
      return
    }
    for (const tag of tags) {
      if (id <= (this.tags.get(tag) ?? 0n)) continue
      // Move the most recently changed tag to the end.
      this.tags.delete(tag)
      this.tags.set(tag, id)
    }
    for (const [tag, last] of this.tags) {
      if (this.tags.size <= entriesMax) return
      this.tags.delete(tag)
      if (last > this.floor) this.floor = last
    }
  }

  /** Invalidates values for all processes. */
  async append({ tags, how }: Invalidation): Promise<void> {
    const names = tags === undefined ? '' : JSON.stringify(tags)
    await appendEntry(this.redis, this.key, entriesMax, ['writer', this.writer, 'how', how, 'tags', names])
  }
}

function entryOf(reply: unknown): StreamEntry {
  const [id, fields] = reply as [Buffer, readonly Buffer[]]
  const [, writer, , how, , tags] = fields
  if (writer === undefined || how === undefined || tags === undefined)
    throw new RingspunError(
      'value-undecodable',
      'another program has written to the invalidation log in Redis',
    )
  return {
    id: parseId(String(id)),
    writer,
    how: String(how) === 'gone' ? 'gone' : 'stale',
    tags: tags.length === 0 ? undefined : decodeTags(tags),
  }
}

/** A stream ID consists of two 64-bit numbers. */
function parseId(text: string): bigint {
  const [time = '0', sequence = '0'] = text.split('-')
  return (BigInt(time) << 64n) | BigInt(sequence)
}

function idOf(id: bigint): string {
  return `${id >> 64n}-${id & 0xffff_ffff_ffff_ffffn}`
}
