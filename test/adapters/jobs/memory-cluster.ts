// An in-memory stand-in for the exact bucket and the messaging that the BullMQ backend uses. Every request
// passes an interleaving point before and after it takes effect, and all writes are recorded, so that a test
// can delay or crash a process anywhere and can restore a backup that read each key at a different moment.

import { EventEmitter, on } from 'node:events'
import { RingspunError } from '../../../dist/base/errors.js'

/** The fields of stored records that the stand-in and the checkers read. */
export interface Stored {
  readonly gone?: string
  readonly queue?: string
  readonly list?: string
  readonly rank?: number
  readonly turn?: number
  readonly key?: string
  readonly child?: { readonly queue: string; readonly id: string }
  readonly earlier?: { readonly state: string }
  readonly job?: {
    id: string
    name: string
    data: string
    repeatJobKey?: string
    attemptsStarted?: number
    failedReason?: string
  }
}

interface Write {
  readonly sequence: number
  readonly value: Stored | undefined
  readonly expiresAt: number
}

interface RangeOptions {
  readonly equals?: readonly [queue: string, list: string]
  readonly prefix?: string
  readonly from?: number
  readonly to?: number
  readonly reverse?: boolean
  readonly offset?: number
  readonly cursor?: number
  readonly limit?: number
}

interface PutOptions {
  readonly condition?: 'absent' | 'unchanged'
  readonly context?: number
  readonly expiresAt?: number
}

export interface Faults {
  /** An interleaving point. It never resolves in a process that has crashed. */
  point(): Promise<void>
  happens(fault: 'not in memory' | 'lost request' | 'lost acknowledgement' | 'lost message'): boolean
}

export const noFaults: Faults = {
  point: () => new Promise((resolve) => setImmediate(resolve)),
  happens: () => false,
}

const valueBytesMax = 64 * 1024

export class MemoryStore {
  /** The number of writes so far, which serves as the logical time of a history. */
  sequence = 0
  onWrite: (before: Stored | undefined, after: Stored | undefined) => void = () => {}
  readonly channels = new EventEmitter().setMaxListeners(0)
  private readonly history = new Map<string, Write[]>()

  read(key: string): { value: Stored | undefined; context: number; expiresAt: number } {
    const { value, sequence = 0, expiresAt = 0 } = this.history.get(key)?.at(-1) ?? {}
    return {
      value: expiresAt > 0 && expiresAt <= Date.now() ? undefined : value,
      context: sequence,
      expiresAt,
    }
  }

  write(key: string, given: unknown, { condition, context, expiresAt = 0 }: PutOptions = {}): void {
    const before = this.read(key)
    if ((condition === 'absent' && before.value) || (condition === 'unchanged' && before.context !== context))
      throw new RingspunError('condition-failed', `${key} has changed`)
    let bytes = 0
    const text = JSON.stringify(given, (name, field) => {
      if (typeof field === 'string' && !field.isWellFormed())
        throw new RingspunError('value-invalid', 'a lone surrogate')
      bytes += name.length + (typeof field === 'string' ? Buffer.byteLength(field) : 9)
      return field
    })
    if (bytes > valueBytesMax) throw new RingspunError('value-too-large', `${key} is too large`)
    const value = text === undefined ? undefined : (JSON.parse(text) as Stored)
    if (!this.history.has(key)) this.history.set(key, [])
    this.history.get(key)?.push({ sequence: ++this.sequence, value, expiresAt })
    this.onWrite(before.value, value)
  }

  /** All values except tombstones. */
  live(): (Stored & { readonly storedKey: string })[] {
    return this.range({}).flatMap(({ key, value }) =>
      value.gone === undefined ? { ...value, storedKey: key } : [],
    )
  }

  range({ equals, prefix = '', from = -Infinity, to = Infinity, reverse }: RangeOptions) {
    const entries: { key: string; value: Stored }[] = []
    for (const [key, writes] of this.history) {
      const { queue, list, rank = 0 } = writes.at(-1)?.value ?? {}
      const isIn = equals
        ? list === equals[1] && queue === equals[0] && rank >= from && rank < to
        : key.startsWith(prefix)
      const value = isIn && this.read(key).value
      if (value) entries.push({ key, value })
    }
    const byPlace = (a: Stored, b: Stored) => (a.rank ?? 0) - (b.rank ?? 0) || (a.turn ?? 0) - (b.turn ?? 0)
    entries.sort((a, b) => (equals && byPlace(a.value, b.value)) || (a.key < b.key ? -1 : 1))
    return reverse ? entries.reverse() : entries
  }

  /** A new store in which each key is as it was at the moment that `momentOf` picks for it. */
  restore(momentOf: () => number): MemoryStore {
    const restored = new MemoryStore()
    restored.sequence = this.sequence
    for (const [key, writes] of this.history) {
      const moment = momentOf()
      const write = writes.findLast(({ sequence }) => sequence <= moment)
      if (write !== undefined) restored.history.set(key, [write])
    }
    return restored
  }
}

function bucketOf(store: MemoryStore, faults: Faults) {
  const request = async <T>(act: () => T): Promise<T> => {
    await faults.point()
    try {
      return act()
    } finally {
      await faults.point()
    }
  }
  const put = (key: string, value: unknown, options?: PutOptions) =>
    request(() => {
      const lost = () => new RingspunError('deadline', 'no response')
      if (faults.happens('lost request')) throw lost()
      store.write(key, value, options)
      if (faults.happens('lost acknowledgement')) throw lost()
    })
  const get = (key: string) => request(() => store.read(key))
  const getSync = (key: string) => (faults.happens('not in memory') ? undefined : store.read(key))
  return {
    properties: { conflicts: 'last-write-wins', ttl: 0 },
    get,
    getSync,
    put,
    async update(key: string, change: (value: unknown) => unknown, options: PutOptions) {
      for (;;) {
        const found = getSync(key) ?? (await get(key))
        const value = change(found.value)
        if (value === undefined) return { written: false, value: found.value }
        try {
          await put(key, value, { ...options, condition: 'unchanged', context: found.context })
          return { written: true, value }
        } catch (error) {
          if ((error as RingspunError).code !== 'condition-failed') throw error
        }
      }
    },
    delete: (key: string) => put(key, undefined),
    count: (options: RangeOptions) => request(() => store.range(options).length),
    range: (options: RangeOptions) =>
      request(() => {
        const all = store.range(options)
        const start = options.cursor ?? options.offset ?? 0
        const end = start + (options.limit ?? all.length)
        return { entries: all.slice(start, end), cursor: end < all.length ? end : undefined }
      }),
  }
}

/** The part of a cluster that `bullmq()` uses, for one process. */
export function memoryCluster(store: MemoryStore, faults: Faults): never {
  const cluster = {
    options: { valueBytesMax, dir: 'memory' },
    bucket: () => bucketOf(store, faults),
    async publish(channel: string, message: Uint8Array) {
      if (message.length > valueBytesMax)
        throw new RingspunError('value-too-large', 'the message is too large')
      await faults.point()
      if (!faults.happens('lost message')) store.channels.emit(channel, { message })
      return store.channels.listenerCount(channel)
    },
    async subscribe(channel: string, { signal }: { signal: AbortSignal }) {
      const messages = on(store.channels, channel, { signal })
      return (async function* () {
        for await (const [message] of messages) yield message
      })()
    },
  }
  return cluster as never
}
