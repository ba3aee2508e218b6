// This file is compiled but never run. Index names are type-checked if the program passes them as a type
// argument, and results that always have a value are typed that way.

import type {
  Bucket,
  Cluster,
  ListedEntry,
  RangeOptions,
  RangeResult,
  ScanPage,
  UpdateResult,
} from '../../dist/index.js'

interface Order {
  city: string
}

declare const cluster: Cluster
declare const anyName: string

const typed = cluster.bucket<Order, 'byCity'>('orders', { indexes: { byCity: ['city'] } })
void typed.range({ index: 'byCity', cursor: new URLSearchParams().get('cursor') })
// @ts-expect-error: there is no such index
void typed.range({ index: 'byTown' })
// @ts-expect-error: there is no such index
void typed.count({ index: 'byTown' })
// @ts-expect-error: the index is not declared
cluster.bucket<Order, 'byCity'>('orders', { indexes: { byTown: ['city'] } })
export const general: Bucket<Order> = typed

// Without the second type argument, any name is accepted.
const inferred = cluster.bucket('orders', { indexes: { byCity: ['city'] } })
void inferred.range({ index: anyName })
void inferred.range({ index: 'declaredElsewhere' })
void cluster.bucket<Order>('orders', { indexes: { byCity: ['city'] } }).count({ index: anyName })

export async function presentValues(counts: Bucket<number>, options: RangeOptions): Promise<void> {
  for await (const { value } of typed.range({ index: 'byCity' })) void value.city
  for await (const { key, value } of typed.entries({ keyType: 'text' })) void key.concat(value.city)
  for (const { value } of (await typed.range<'text'>({ keyType: 'text' })).entries) void value.city
  for (const { value } of (await typed.scan()).entries) void value.city
  const { value: count } = await counts.update('k', (old = 0) => old + 1)
  void count.toFixed()
  void (await typed.update('k', async () => ({ city: 'Oslo' }))).value.city
  // @ts-expect-error: the function may decline to write a missing key
  void (await counts.update('k', (old = 0) => (old > 0 ? old - 1 : undefined))).value.toFixed()
  // @ts-expect-error: only keys are read
  for await (const { value } of typed.range({ values: false })) void value.city
  // @ts-expect-error: only keys are read
  for (const { value } of (await typed.scan({ values: false })).entries) void value.city
  // @ts-expect-error: the options may ask for keys alone
  for await (const { value } of general.range(options)) void value.city
}

// Code that uses only the general types compiles too.

declare const updated: UpdateResult<Order>
export const bare: ListedEntry<Order, 'text'> = { key: 'k', values: [], value: undefined }
export const derived: Awaited<ReturnType<Bucket<Order>['update']>> = updated
export const untyped: Bucket<unknown> = general
export const wrapper: Bucket<Order> = {
  ...general,
  update: (key, change, options) => general.update(key, change, options),
  range: (options) => general.range(options),
  scan: (options) => general.scan(options),
  entries: (options) => general.entries(options),
}
export const mock: Pick<Bucket<Order>, 'update' | 'range' | 'scan' | 'entries'> = {
  update: async (_key, change) => ({ ...updated, value: await change(undefined) }),
  range: <K extends 'bytes' | 'text'>() => ({}) as RangeResult<Order, K>,
  scan: async <K extends 'bytes' | 'text'>() => ({}) as ScanPage<Order, K>,
  entries: <K extends 'bytes' | 'text'>() => ({}) as AsyncIterable<ListedEntry<Order, K>>,
}

export async function generalUses(states: Bucket<{ state: 'new' | 'paid' }>): Promise<void> {
  await states.update('k', (old) => (old ? { state: 'paid' } : undefined))
  await states.update('k', async (old) => (old ? { state: 'paid' } : undefined))
  await states.update('k', () => {})
  await states.update('k', async () => {})
  await states.update('k', (old) => {
    if (old) return { state: 'paid' }
  })
  await states.update('k', (_old) => new Promise((resolve) => resolve(undefined)))
  await states.update('k', (old) => {
    if (old) return
  })
  await states.update('k', async (old) => {
    void old
  })
  let cursor: string | undefined
  do {
    const page = await states.range({ cursor })
    cursor = page.cursor
  } while (cursor)
  do {
    const page = await states.scan({ cursor })
    cursor = page.cursor
  } while (cursor)
}

export async function generic<T>(
  bucket: Bucket<T>,
  next: (old: T | undefined) => T,
): Promise<UpdateResult<T>> {
  const value: T | undefined = (await bucket.update('k', (old) => old)).value
  await bucket.update('k', () => value)
  return bucket.update('k', next)
}

export async function defaults(carts: Bucket<string[]>, pairs: Bucket<[number, 'a' | 'b']>): Promise<number> {
  await pairs.update('k', ([count] = [0, 'a']) => [count + 1, 'b'])
  await pairs.update('k', () => [1, 'b'])
  await pairs.update('k', () => Promise.resolve([1, 'b']))
  return (await carts.update('k', (items = []) => [...items, 'tea'])).value.length
}
