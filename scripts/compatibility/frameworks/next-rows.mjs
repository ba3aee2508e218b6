// Compares the built-in cache stores of Next.js with ringspun/next, through the classes that the Next.js
// server calls.
import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from 'ringspun'
import { nextCacheHandler, nextIncrementalCacheHandler } from 'ringspun/next'

const now = () => performance.timeOrigin + performance.now()
const hour = 3_600
const entryOf = (text, more = {}) => ({
  value: new Blob([text]).stream(),
  tags: [],
  stale: 300,
  timestamp: now(),
  revalidate: hour,
  expire: 24 * hour,
  ...more,
})

/**
 * Describes what a visitor receives for a 'use cache' entry, following the rules of `get` in the handlers of
 * Next.js.
 */
async function told(entry) {
  const age = entry === undefined ? Number.POSITIVE_INFINITY : (now() - entry.timestamp) / 1000
  if (entry === undefined || age > entry.expire) return 'made anew'
  return `${await new Response(entry.value).text()}${age > entry.revalidate ? ', and made anew behind it' : ''}`
}

/** The cases for 'use cache'. `expire` calls the method that this version of Next.js uses. */
const functions = (isNewest) => {
  const expire = (handler, tag) => (isNewest ? handler.updateTags([tag]) : handler.expireTags(tag))
  const keep = (handler, more, text = 'old') => handler.set('key', Promise.resolve(entryOf(text, more)))
  const read = async (handler, softTags = []) => told(await handler.get('key', softTags))
  const after = (act, more) => async (handler) => {
    await keep(handler, { tags: ['tag'], ...more })
    await sleep(5)
    await act(handler)
    await sleep(5)
    return read(handler)
  }
  const max = { expire: 365 * 24 * hour }
  return [
    ['cacheLife', after(() => {})],
    [
      'cacheLife: revalidate has passed',
      after(() => sleep(300), { revalidate: 0.1 }),
      'is served once more after its `revalidate` time',
    ],
    ['cacheLife: expire has passed', after(() => sleep(300), { revalidate: 0.1, expire: 0.2 })],
    ['cacheLife: expire: Infinity', after(() => {}, { expire: Number.POSITIVE_INFINITY })],
    ['updateTag, revalidatePath', after((handler) => expire(handler, 'tag'))],
    ['revalidateTag of another tag', after((handler) => expire(handler, 'other'))],
    ...(isNewest
      ? [
          ["revalidateTag(tag, 'max')", after((handler) => handler.updateTags(['tag'], max))],
          [
            'revalidateTag(tag, { expire }), which has passed',
            after(async (handler) => {
              await handler.updateTags(['tag'], { expire: 0.1 })
              await sleep(300)
            }),
          ],
          [
            "updateTag, then revalidateTag(tag, 'max')",
            after(async (handler) => {
              await expire(handler, 'tag')
              await sleep(5)
              await handler.updateTags(['tag'], { expire: hour })
            }),
            'An entry that was expired through a tag stays expired',
          ],
        ]
      : []),
    [
      'an entry that is still being made',
      async (handler) => {
        const done = handler.set(
          'key',
          sleep(100).then(() => entryOf('new')),
        )
        const found = await read(handler)
        await done
        return found
      },
    ],
    [
      'an entry of 2 MB',
      async (handler) => {
        await keep(handler)
        await keep(handler, {}, 'n'.repeat(2_000_000))
        return (await read(handler)).slice(0, 9)
      },
      'Entries larger than `valueBytesMax` are not cached',
    ],
  ]
}

const route = { kind: 'APP_PAGE', sourceRoute: '/page' }
const page = (html, more) => ({
  kind: 'APP_PAGE',
  html,
  rscData: Buffer.from('rsc'),
  headers: { 'x-next-cache-tags': 'tag' },
  status: 200,
  segmentData: new Map([['/_tree', Buffer.from('tree')]]),
  ...more,
})

/** The cases for routes and fetched data. `make` returns the cache that Next.js creates for each request. */
const routes = (isNewest) => {
  const asked = { kind: 'APP_PAGE', route, isFallback: false }
  const put = (cache, value, cacheControl) => cache.set('/page', value, { ...asked, cacheControl })
  const show = (entry, text = entry?.value?.html) => {
    if (!entry || entry.isStale === -1) return 'made anew'
    return `${text}${entry.isStale ? ', and made anew behind it' : ''}`
  }
  const after =
    (act, cacheControl = { revalidate: hour, expire: 24 * hour }) =>
    async (make) => {
      await put(make(), page('old'), cacheControl)
      await sleep(5)
      await act(make())
      await sleep(5)
      return show(await make().get('/page', asked))
    }
  const fetched = { kind: 'FETCH', tags: ['tag'], softTags: [], revalidate: hour }
  const fetchAfter =
    (act, revalidate = hour) =>
    async (make) => {
      const data = { headers: {}, body: 'old', status: 200, url: '' }
      await make().set('data', { kind: 'FETCH', data, revalidate }, { fetchCache: true, tags: ['tag'] })
      await sleep(5)
      await act(make())
      const found = await make().get('data', { ...fetched, revalidate })
      return show(found, found?.value?.data?.body)
    }
  const max = { expire: 365 * 24 * hour }
  const stale = (cache) => cache.revalidateTag('tag', max)
  const both = (option, act) => [
    [`a route: ${option}`, after(act)],
    [`fetch: ${option}`, fetchAfter(act)],
  ]
  return [
    ...both('unchanged', () => {}),
    ...both('revalidateTag, revalidatePath', (cache) => cache.revalidateTag('tag')),
    ...(isNewest ? both("revalidateTag(tag, 'max')", stale) : []),
    ['a route: revalidate has passed', after(() => sleep(300), { revalidate: 0.1, expire: hour })],
    ['a route: revalidate: false', after(() => {}, { revalidate: false })],
    ['fetch: revalidate has passed', fetchAfter(() => sleep(300), 0.1)],
    [
      'a route: all its parts',
      async (make) => {
        await put(make(), page('html'), { revalidate: hour, expire: 24 * hour })
        const { value } = await make().get('/page', asked)
        return JSON.stringify({ ...value, segmentData: [...value.segmentData] })
      },
    ],
    [
      'a route: revalidated while it was rendered',
      async (make) => {
        const render = make()
        await render.get('/page', asked)
        await sleep(5)
        await make().revalidateTag('tag')
        await sleep(5)
        await put(render, page('old'), { revalidate: hour, expire: 24 * hour })
        return show(await make().get('/page', asked))
      },
      'A route or response is regenerated if one of its tags was revalidated while it was being generated',
    ],
  ]
}

export async function nextRows(folder) {
  const require = createRequire(import.meta.url)
  const dist = join(dirname(require.resolve(`${folder}/package.json`)), 'dist')
  const isNewest = !JSON.parse(readFileSync(join(dist, '../package.json'), 'utf8')).version.startsWith('15')
  const load = (path) => require(join(dist, path))
  const cluster = await Cluster.open({ nodes: 3, conflicts: 'last-write-wins', log: () => {} })
  let buckets = 0
  const bucket = () => cluster.bucket(`next-${++buckets}`)
  const { tagsManifest } = load('server/lib/incremental-cache/tags-manifest.external.js')
  const { IncrementalCache } = load('server/lib/incremental-cache/index.js')
  const { nodeFs } = load('server/lib/node-fs-methods.js')
  // The default handler has a different file name, and is a factory, in newer versions of Next.js.
  const handlers = readdirSync(join(dist, 'server/lib/cache-handlers')).filter((file) =>
    /^default.*\.js$/.test(file),
  )
  const { createDefaultCacheHandler, default: handler } = load(`server/lib/cache-handlers/${handlers.at(-1)}`)
  const ownHandler = () => createDefaultCacheHandler?.(50_000_000) ?? handler
  const manifest = { routes: {}, dynamicRoutes: {}, notFoundRoutes: [], preview: { previewModeId: 'id' } }
  const makerOf = (CurCacheHandler) => () =>
    new IncrementalCache({
      fs: nodeFs,
      dev: false,
      flushToDisk: false,
      minimalMode: false,
      serverDistDir: join(dist, 'none'),
      requestHeaders: {},
      maxMemoryCacheSize: 50_000_000,
      previewProps: { previewModeId: 'id' },
      prerenderManifest: manifest,
      getPrerenderManifest: () => manifest,
      CurCacheHandler,
    })
  const table = []
  const add = async (list, makeOwn, makeOurs) => {
    for (const [option, see, documented] of list) {
      const seen = []
      for (const make of [makeOwn, makeOurs]) {
        // Next.js keeps its tags in process-wide state. Clear it, so that the other store's tags have no
        // effect.
        tagsManifest.clear()
        seen.push(await see(make()))
      }
      table.push({ option, own: seen[0], ours: seen[1], documented })
    }
  }
  await add(functions(isNewest), ownHandler, () => nextCacheHandler(bucket()))
  await add(
    routes(isNewest),
    () => makerOf(undefined),
    () => makerOf(nextIncrementalCacheHandler(bucket())),
  )
  await cluster.close()
  return table
}
