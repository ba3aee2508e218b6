// A bucket as the adapters use it. It may still be opening, because CommonJS applications create their stores
// while modules load, where they cannot await `Cluster.open`.
//
// Invariant: calls reach pending-writes.ts in the order in which they were made. If the bucket does not open,
// every call fails with that error. A failed write causes a warning, because many libraries swallow errors.

import { isTemporary, type RingspunError } from '../base/errors.js'
import type { Bucket, GetResult } from '../client/api/api.js'
import { PendingWrites, type Scope } from './pending-writes.js'

export class AdapterBucket<T> {
  private open: { readonly bucket: Bucket<T>; readonly pending: PendingWrites } | undefined
  private readonly opening: Promise<Bucket<T>>

  constructor(
    source: Bucket<T> | Promise<Bucket<T>>,
    private readonly adapter: string,
    /** A rate limiter passes false, because its application chooses what an outage does to a request. */
    private readonly warnsOfOutages = true,
  ) {
    const setOpen = (bucket: Bucket<T>) => {
      this.open = { bucket, pending: PendingWrites.of(bucket) }
    }
    this.opening = Promise.resolve(source)
    // Registered first, so that it runs right before the calls that have waited.
    if (source instanceof Promise) source.then(setOpen, () => {})
    else setOpen(source)
  }

  /** Undefined while the bucket is opening. */
  get opened(): Bucket<T> | undefined {
    return this.open?.bucket
  }

  /** Runs `read` after the earlier writes within `scope`, and synchronously if there are none. */
  read<R>(scope: Scope, read: (bucket: Bucket<T>) => R): R | Promise<Awaited<R>> {
    const { open } = this
    if (open === undefined) return this.opening.then(() => this.read(scope, read)) as Promise<Awaited<R>>
    return open.pending.read(scope, () => read(open.bucket)) as R
  }

  /** Runs a write. All its steps must use the bucket that it receives, or they would wait for themselves. */
  write<R>(
    keys: readonly string[],
    write: (bucket: Bucket<T>, isLatest: (key: string) => boolean) => Promise<R>,
  ): Promise<R> {
    const { open } = this
    const written = open?.pending.write(keys, (isLatest) => write(open.bucket, isLatest))
    return (written ?? this.opening.then(() => this.write(keys, write))).catch(this.warnAndThrow)
  }

  clear(prefix = ''): Promise<number> {
    const { open } = this
    const cleared = open?.pending.clear(open.bucket, prefix)
    return (cleared ?? this.opening.then(() => this.clear(prefix))).catch(this.warnAndThrow)
  }

  get(key: string): Promise<GetResult<T>> {
    return this.read([key], (bucket) => bucket.get(key))
  }

  getMany(keys: readonly string[]): Promise<GetResult<T>[]> {
    return this.read(keys, (bucket) => bucket.getMany(keys))
  }

  has(key: string): Promise<boolean> {
    return this.read([key], (bucket) => bucket.has(key))
  }

  /** Resolves to whether the key existed. */
  async delete(key: string): Promise<boolean> {
    return (await this.write([key], (bucket) => bucket.delete(key))).existed
  }

  /** Resolves to whether each key existed. */
  async deleteMany(keys: readonly string[]): Promise<boolean[]> {
    return (await this.write(keys, (bucket) => bucket.deleteMany(keys))).map(({ existed }) => existed)
  }

  private readonly warnAndThrow = (error: unknown): never => {
    if (this.warnsOfOutages || !isTemporary(error))
      warnOnce(this.adapter, error, 'could not write to its bucket')
    throw error
  }
}

export function isTooLarge(error: unknown): boolean {
  return (error as Partial<RingspunError> | undefined)?.code === 'value-too-large'
}

const warned = new Set<string>()

/** Emits a process warning, once per adapter, error code and `topic`. */
export function warnOnce(
  adapter: string,
  error: unknown,
  what = 'continues without its bucket',
  topic = '',
): undefined {
  const { message, remedy, code = '' } = Object(error) as Partial<RingspunError>
  if (warned.has(adapter + topic + code)) return undefined
  warned.add(adapter + topic + code)
  const text = `${adapter} ${what}: ${message}${remedy ? `: ${remedy}` : ''}`
  process.emitWarning(text, { type: 'RingspunWarning', code: String(code) })
  return undefined
}
