// Stands in for a bucket that is still opening. CommonJS applications create their stores while modules load,
// where they cannot await `Cluster.open`, so every adapter also takes a promise of a bucket.
//
// Invariant: calls reach the bucket in the order in which they were made. If the promise is rejected, every
// call fails with its error.

import type { Bucket } from '../client/api/api.js'
import type { Counter } from '../client/types/api.js'

const requests = [
  'get',
  'getMany',
  'has',
  'put',
  'putMany',
  'update',
  'delete',
  'deleteMany',
  'expire',
  'clear',
  'count',
] as const
const listings = ['keys', 'entries'] as const

/** The part of a bucket that adapters use. */
export interface AdapterBucket<T>
  extends Pick<Bucket<T>, (typeof requests)[number] | (typeof listings)[number] | 'getSync'> {
  counter(key: string): Pick<Counter, 'add'>
  /** Undefined while the bucket is opening. */
  readonly name: string | undefined
  /** Undefined while the bucket is opening. */
  readonly opened: Bucket<T> | undefined
  /** Calls `use` with the bucket's default `ttl`, synchronously if the bucket is already open. */
  withTtl<R>(use: (ttl: number) => Promise<R>): Promise<R>
}

type Method = (...args: unknown[]) => never

export function awaitedBucket<T>(source: Bucket<T> | Promise<Bucket<T>>): AdapterBucket<T> {
  let opened = source instanceof Promise ? undefined : source
  const opening = Promise.resolve(source)
  // Registered first, so that it runs right before the calls that have waited.
  opening.then(
    (bucket) => {
      opened = bucket
    },
    () => {},
  )
  const whenOpen = <R>(use: (bucket: Bucket<T>) => Promise<R>) => (opened ? use(opened) : opening.then(use))
  const methods: Record<string, unknown> = {}
  for (const name of requests)
    methods[name] = (...args: unknown[]) => whenOpen((bucket) => (bucket[name] as Method)(...args))
  for (const name of listings) {
    methods[name] = async function* (...args: unknown[]) {
      yield* ((await opening)[name] as Method)(...args) as AsyncIterable<unknown>
    }
  }
  return {
    ...(methods as Pick<Bucket<T>, (typeof requests)[number] | (typeof listings)[number]>),
    getSync: (key, options) => opened?.getSync(key, options),
    counter: (key) => ({ add: (...args) => whenOpen((bucket) => bucket.counter(key).add(...args)) }),
    get name() {
      return opened?.name
    },
    get opened() {
      return opened
    },
    withTtl: (use) => whenOpen((bucket) => use(bucket.properties.ttl)),
  }
}
