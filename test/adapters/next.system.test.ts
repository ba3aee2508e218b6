// Tests the contract of the Next.js cache handlers. scripts/package/check-next.mjs runs a real application.

import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { checkedBucket } from '../../dist/adapters/checked-bucket.js'
import { nextCacheHandler, nextIncrementalCacheHandler } from '../../dist/adapters/next.js'
import { nextTime, RevalidatedTags } from '../../dist/adapters/revalidated-tags.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
let buckets = 0
const newBucket = () => cluster.bucket(`next-${++buckets}`)

const times = { stale: 30, expire: 3600, revalidate: 60 }
const entryOf = (text: string, tags: string[] = []) => ({
  ...times,
  tags,
  timestamp: nextTime(),
  value: new Blob([text]).stream(),
})
const textOf = async (entry?: { value: ReadableStream }) => entry && (await new Response(entry.value).text())

test('an entry can be read repeatedly, with its lifetimes', async () => {
  const handler = nextCacheHandler(newBucket())
  expect(await handler.get('key', [])).toBeUndefined()
  await handler.set('key', Promise.resolve(entryOf('one')))
  for (let i = 0; i < 2; i++) {
    const entry = await handler.get('key', ['path'])
    expect(entry).toMatchObject({ ...times, tags: [] })
    expect(await textOf(entry)).toBe('one')
  }
  const long = 'arguments '.repeat(10_000)
  await handler.set(long, Promise.resolve(entryOf('two')))
  expect(await textOf(await handler.get(long, []))).toBe('two')
})

test('a get waits for an entry that Next.js is still generating', async () => {
  const handler = nextCacheHandler(newBucket())
  let finish = (_: ReturnType<typeof entryOf>) => {}
  const set = handler.set('key', new Promise((resolve) => (finish = resolve)))
  const found = handler.get('key', [])
  finish(entryOf('late'))
  expect(await textOf(await found)).toBe('late')
  await set
  // An entry whose stream fails leaves the old entry in place.
  const value = new ReadableStream({ start: (controller) => controller.error(new Error('half')) })
  await handler.set('key', Promise.resolve({ ...entryOf(''), value }))
  expect(await textOf(await handler.get('key', []))).toBe('late')
})

test("tags expire entries or make them stale, including for another thread's handler", async () => {
  const bucket = newBucket()
  const [one, two] = [nextCacheHandler(bucket), nextCacheHandler(bucket)]
  await one.set('key', Promise.resolve(entryOf('old', ['tag'])))
  await two.updateTags(['tag'], { expire: 3600 })
  expect(await one.get('key', [])).toMatchObject({ revalidate: -1 })
  await two.updateTags(['tag'])
  expect(await one.get('key', [])).toBeUndefined()
  await one.set('key', Promise.resolve(entryOf('new', ['tag'])))
  expect(await textOf(await two.get('key', []))).toBe('new')
  await one.updateTags(['path'])
  expect(await two.get('key', ['path'])).toBeUndefined()
  expect(await textOf(await two.get('key', []))).toBe('new')
})

test('an expired entry stays expired, whichever thread revalidates its tag afterwards', async () => {
  const bucket = newBucket()
  const [one, two] = [nextCacheHandler(bucket), nextCacheHandler(bucket)]
  await one.set('key', Promise.resolve(entryOf('old', ['tag'])))
  await Promise.all([one.updateTags(['tag']), two.updateTags(['tag'], times)])
  for (let i = 0; i < 10; i++) await two.updateTags(['tag'], { expire: 3600 + i })
  expect(await one.get('key', [])).toBeUndefined()
  expect(await nextCacheHandler(bucket).get('key', [])).toBeUndefined()
  // Next.js 15 uses expireTags instead.
  await one.set('key', Promise.resolve(entryOf('new', ['tag'])))
  await two.expireTags('other', 'tag')
  expect(await one.get('key', [])).toBeUndefined()
})

test("an entry expires at its tag's deadline, but an entry created later does not", async () => {
  const tags = new RevalidatedTags(checkedBucket(newBucket(), 'test'))
  const old = nextTime()
  await tags.revalidate(['tag'], { expire: 600 })
  const later = nextTime()
  expect(await tags.stateOf(['tag'], old)).toBe('stale')
  await tags.revalidate(['tag'], { expire: 3600 })
  const now = performance.now.bind(performance)
  const ahead = vi.spyOn(performance, 'now').mockImplementation(() => now() + 600_000)
  onTestFinished(() => ahead.mockRestore())
  expect(await tags.stateOf(['tag'], old)).toBe('expired')
  expect(await tags.stateOf(['tag'], later)).toBe('stale')
  expect(await tags.stateOf(['tag'], nextTime())).toBe('fresh')
})

test('tag timestamps that an earlier version stored still apply', async () => {
  const bucket = newBucket()
  const old = nextTime()
  await bucket.put('tag:gone', { expired: nextTime(), stale: 0 })
  await bucket.put('tag:old', { expired: nextTime() + 60_000, stale: nextTime() })
  const tags = new RevalidatedTags(checkedBucket(bucket, 'test'))
  expect(await tags.stateOf(['gone'], old)).toBe('expired')
  expect(await tags.stateOf(['old'], old)).toBe('stale')
  expect(await tags.stateOf(['gone', 'old'], nextTime())).toBe('fresh')
})

test('an entry without an expiry is kept, and one that cannot be stored removes the earlier entry', async () => {
  const handler = nextCacheHandler(newBucket())
  for (const expire of [Number.POSITIVE_INFINITY, 0xfffffffe, Number.MAX_SAFE_INTEGER]) {
    await handler.set('key', Promise.resolve({ ...entryOf('always'), expire }))
    expect(await handler.get('key', [])).toMatchObject({ expire })
  }
  const long = 'long'.repeat(300_000)
  await handler.set('key', Promise.resolve(entryOf(long)))
  expect(await handler.get('key', [])).toBeUndefined()
  await handler.set('key', Promise.resolve(entryOf('short')))
  await handler.set('key', Promise.resolve({ ...entryOf('at once'), expire: 0 }))
  expect(await handler.get('key', [])).toBeUndefined()
  const Handler = nextIncrementalCacheHandler(newBucket())
  for (const html of ['short', long]) await new Handler().set('/', { kind: 'APP_PAGE', html }, {})
  expect(await new Handler().get('/', {})).toBe(null)
})

test('a page that was being rendered when its tag was revalidated is not fresh', async () => {
  const Handler = nextIncrementalCacheHandler(newBucket())
  const page = { kind: 'APP_PAGE', headers: { 'x-next-cache-tags': 'tag' } }
  const render = new Handler()
  expect(await render.get('/', {})).toBe(null)
  await new Handler().revalidateTag('tag')
  await render.set('/', page, {})
  expect(await new Handler().get('/', {})).toBe(null)
  // A request that revalidates a tag and then fetches has fresh data.
  const action = new Handler()
  await action.revalidateTag('tag')
  await action.get('data', { kind: 'FETCH', tags: ['tag'] })
  await action.set('data', { kind: 'FETCH' }, { fetchCache: true, tags: ['tag'] })
  expect(await new Handler().get('data', { kind: 'FETCH', tags: ['tag'] })).toMatchObject({ tags: ['tag'] })
})

test('an entry that is stale by its tag gets an age at which Next.js serves it once more', async () => {
  const Handler = nextIncrementalCacheHandler(newBucket())
  const cacheControl = { revalidate: false, expire: 3600 }
  const data = { kind: 'FETCH', revalidate: 60 }
  for (const key of ['/', '/route-cache/APP_PAGE/1/$/'])
    await new Handler().set(
      key,
      { kind: 'APP_PAGE', headers: { 'x-next-cache-tags': 'tag' } },
      { cacheControl },
    )
  await new Handler().set('data', data, { fetchCache: true, tags: ['tag'] })
  await new Handler().revalidateTag('tag', { expire: 3600 })
  const ageOf = ({ lastModified }: { lastModified: number }) => (nextTime() - lastModified) / 1000
  const page = await new Handler().get('/route-cache/APP_PAGE/1/$/', { kind: 'APP_PAGE' })
  expect(page.cacheControl).toEqual({ revalidate: 1, expire: 3600 })
  expect(ageOf(page)).toBeGreaterThan(1)
  expect(ageOf(page)).toBeLessThan(3600)
  expect(await new Handler().get('/', { kind: 'APP_PAGE' })).toMatchObject({ lastModified: -1 })
  expect(ageOf(await new Handler().get('data', { kind: 'FETCH' }))).toBeGreaterThan(60)
  expect(ageOf(await new Handler().get('data', { kind: 'FETCH', revalidate: 600 }))).toBeGreaterThan(600)
})

test('routes are scoped to their build, and fetched data is shared by all builds', async () => {
  const Handler = nextIncrementalCacheHandler(newBucket())
  const server = (build: string) =>
    new Handler({ fs: { readFileSync: () => `${build}\n` }, serverDistDir: build })
  await server('one').set('/', { kind: 'APP_PAGE', html: 'one' }, {})
  await server('one').set('data', { kind: 'FETCH' }, { fetchCache: true })
  expect(await server('two').get('/', { kind: 'APP_PAGE' })).toBe(null)
  expect(await server('one').get('/', { kind: 'APP_PAGE' })).toMatchObject({ value: { html: 'one' } })
  expect(await server('two').get('data', { kind: 'FETCH' })).toMatchObject({ value: { kind: 'FETCH' } })
})

test('routes and fetched data round-trip until a tag is revalidated', async () => {
  const Handler = nextIncrementalCacheHandler(newBucket())
  const page = {
    kind: 'APP_PAGE',
    html: '<p>',
    rscData: Buffer.from('rsc'),
    postponed: undefined,
    headers: { 'x-next-cache-tags': 'a,b' },
    segmentData: new Map([['/_tree', Buffer.from('tree')]]),
  }
  await new Handler().set('/', page, { cacheControl: { revalidate: 60, expire: 3600 } })
  const found = await new Handler().get('/', { kind: 'APP_PAGE' })
  expect(found).toMatchObject({ value: page, cacheControl: { revalidate: 60, expire: 3600 } })
  await new Handler().revalidateTag('b')
  expect(await new Handler().get('/', { kind: 'APP_PAGE' })).toBe(null)
  const data = { kind: 'FETCH', data: { body: 'text', headers: {} }, revalidate: 60 }
  await new Handler().set('fetch', data, { fetchCache: true, tags: ['c'] })
  expect((await new Handler().get('fetch', { tags: ['c'] })).value).toEqual(data)
  await new Handler().revalidateTag(['c'], { expire: 0 })
  expect(await new Handler().get('fetch', {})).toBe(null)
  // Next.js stores null for a route that was not found.
  await new Handler().set('/none', null, {})
  expect(await new Handler().get('/none', {})).toMatchObject({ value: null })
})

test('when too many tags are revalidated, old entries count as expired', async () => {
  const bucket = newBucket()
  const tags = new RevalidatedTags(checkedBucket(bucket, 'test'), 2)
  const old = nextTime()
  for (const tag of ['a', 'b']) await tags.revalidate([tag])
  expect(await tags.stateOf(['other'], old)).toBe('fresh')
  await tags.revalidate(['c'])
  await bucket.delete('tag:a')
  expect(await tags.stateOf(['a'], old)).toBe('expired')
  expect(await tags.stateOf(['a'], nextTime())).toBe('fresh')
})

test('with a closed cluster, gets miss and sets do not throw', async () => {
  const own = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
  const handler = nextCacheHandler(own.bucket('next'))
  const Handler = nextIncrementalCacheHandler(own.bucket('next'))
  await own.close()
  await handler.set('key', Promise.resolve(entryOf('one')))
  expect(await handler.get('key', [])).toBeUndefined()
  expect(await new Handler().get('/', {})).toBe(null)
  // An invalidation that cannot be stored does throw.
  await expect(handler.updateTags(['tag'])).rejects.toMatchObject({ code: 'closed' })
})
