// A log of the invalidations by all processes that share a cache, stored in a Redis stream. An entry lists
// the tags that it invalidates, so its size does not depend on the number of values. Each value records the
// last entry that its writer knew (its epoch), and is invalid if a later entry names one of its tags.
//
// Invariant: a missing entry never makes a value appear valid, because values older than the log are invalid.

import { RingspunError } from '../../base/errors.js'
import type { How } from '../../runtime/shared/invalidations.js'
import type { RedisCommands } from './client.js'
import { decodeTags } from './record.js'

/** An invalidation of these tags, or of all values if `tags` is undefined. */
export interface Invalidation {
  readonly tags: readonly string[] | undefined
  readonly how: How
}

interface StreamEntry extends Invalidation {
  readonly id: bigint
  readonly writer: Buffer
}

/** Redis keeps at least this many entries, and this process keeps at most this many tags. */
export const entriesMax = 10_000

export class InvalidationLog {
  /** The ID of the last entry that was read. Undefined before the first read, and 0 if the log was empty. */
  private position: bigint | undefined
  /** The ID of the last entry for each tag. */
  private readonly tags = new Map<string, bigint>()
  /** Values with an earlier epoch are invalid. */
  private floor = 0n
  /** The ID of the last entry that was applied. Newly written values are marked with it. */
  epoch = 0n

  constructor(
    private readonly redis: RedisCommands,
    private readonly key: Buffer,
    private readonly writer: Buffer,

    /** Called for each entry from another process, and with undefined if entries may have been missed. */
    private readonly onInvalidation: (invalidation: Invalidation | undefined) => void,
  ) {}

  isVoid({ epoch, tags }: { readonly epoch: bigint; readonly tags: readonly string[] }): boolean {
    return epoch < this.floor || tags.some((tag) => (this.tags.get(tag) ?? 0n) > epoch)
  }

  /** Reads the new entries, and rereads the last known one: if that is gone, others may be missing too. */
  async read(): Promise<void> {
    const { position } = this
    const reply = await this.redis.send(['XRANGE'], this.key, [position ? idOf(position) : '-', '+'])
    const entries = (reply as unknown[]).map(entryOf)
    const first = entries[0]?.id ?? 0n
    if (position && first !== position) {
      this.position = 0n
      this.onInvalidation(undefined)
      return this.read()
    }
    if (!position && entries.length >= entriesMax && first > this.floor) this.floor = first
    const isFirstReading = this.position === undefined
    for (const entry of entries) this.apply(entry, isFirstReading)
    this.position ??= 0n
  }

  private apply(entry: StreamEntry, isFirstReading: boolean): void {
    this.note(entry)
    if (this.position === undefined || entry.id > this.position) this.position = entry.id
    if (entry.id <= this.epoch) return
    // Notify the cache before advancing the epoch, so that it writes no invalidated value with the new epoch.
    if (!isFirstReading && !entry.writer.equals(this.writer)) this.onInvalidation(entry)
    this.epoch = entry.id
  }

  private note({ id, tags }: Pick<StreamEntry, 'id' | 'tags'>): void {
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
  async add({ tags, how }: Invalidation): Promise<void> {
    const names = tags === undefined ? '' : JSON.stringify(tags)
    const fields = ['writer', this.writer, 'how', how, 'tags', names]
    await this.redis.send(['XADD'], this.key, ['MAXLEN', '~', String(entriesMax), '*', ...fields])
    await this.read()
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
