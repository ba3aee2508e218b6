// The Next.js handler serves prerendered routes, and never reverts to one that is outdated. The reader of
// Next.js is replaced here; scripts/package/check-next.mjs uses the real one.

import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, test } from 'vitest'
import { nextIncrementalCacheHandler } from '../../dist/adapters/next.js'
import { openShared } from '../client/helpers.js'
import { folderOfFile } from '../support/end-of-file.js'

const cluster = await openShared({ conflicts: 'last-write-wins', threads: 0 })
const tooLarge = 'x'.repeat(1_100_000)
let buckets = 0

/** Creates a build. Each server that `start` returns has an empty bucket. */
function build() {
  const root = folderOfFile('ringspun-next-')
  const write = (name: string, text: string) => {
    fs.mkdirSync(dirname(join(root, name)), { recursive: true })
    fs.writeFileSync(join(root, name), text)
  }
  const routes = { '/': {}, '/about': {}, '/fixed/a': { srcRoute: '/fixed/[id]' } }
  const dynamicRoutes = { '/fixed/[id]': { fallback: false } }
  write('.next/BUILD_ID', 'one')
  fs.mkdirSync(`${root}/.next/server`)
  const server = { fs: { ...fs, ...fs.promises }, serverDistDir: `${root}/.next/server` }
  write('.next/prerender-manifest.json', JSON.stringify({ routes, dynamicRoutes }))
  write(
    'node_modules/next/dist/server/lib/incremental-cache/file-system-cache.js',
    `exports.default = class {
      get = (key) => ({ lastModified: 1, value: { html: 'built', headers: { 'x-next-cache-tags': key } } })
    }`,
  )
  const start = (bucket = Promise.resolve(cluster.bucket(`next-${++buckets}`))) => {
    const handler = new (nextIncrementalCacheHandler(bucket))(server)
    return Object.assign(handler, { html: async (key: string) => (await handler.get(key, {}))?.value.html })
  }
  return { root, write, start }
}

test('prerendered routes are served even without a bucket, until another build replaces them', async () => {
  const { start, write } = build()
  const server = start()
  for (const key of ['/index', '/about', '/about', '/route-cache/APP_PAGE/1/$/index'])
    expect(await server.html(key)).toBe('built')
  expect(await server.html('/other')).toBeUndefined()
  expect(await start(Promise.reject(new Error('no cluster'))).html('/about')).toBe('built')
  write('.next/BUILD_ID', 'two')
  expect(await server.html('/fixed/a')).toBeUndefined()
})

test('a regenerated route keeps its new version if the bucket loses or refuses it', async () => {
  const { start } = build()
  const server = start()
  expect(await server.html('/about')).toBe('built')
  for (const value of [{ html: 'new', rscData: Buffer.from('rsc') }, { html: tooLarge }, null]) {
    await server.set('/about', value, {})
    for (const each of [server, start()]) expect((await each.get('/about', {})).value).toEqual(value)
  }
})

test('a regenerated route is readable if it was saved in serialization format 16', async () => {
  const { root, start } = build()
  await start().set('/about', { html: 'new' }, {})
  const folder = `${root}/.next/server/ringspun`
  for (const name of fs.readdirSync(folder))
    fs.writeFileSync(join(folder, name), fs.readFileSync(join(folder, name)).fill(16, 1, 2))
  expect(await start().html('/about')).toBe('new')
})

test('a revalidated route stays outdated if the bucket loses the tag', async () => {
  const { start } = build()
  await start().revalidateTag(['/about', '/fixed/a'])
  expect(await start().html('/about')).toBeUndefined()
  expect(await start().get('/fixed/a', {})).toMatchObject({ lastModified: -1 })
  expect(await start().html('/index')).toBe('built')
})

test('a regenerated route stays outdated through a tag that it gained while it was revalidated', async () => {
  const { start } = build()
  const server = start()
  await server.html('/about')
  await start().revalidateTag('gained')
  await server.set('/about', { html: 'outdated' }, { tags: ['gained'] })
  expect(await start().html('/about')).toBeUndefined()
  await start().set('/about', { html: 'new' }, { tags: ['gained'] })
  expect(await start().html('/about')).toBe('new')
})

test('a regenerated route that can be stored nowhere is a miss', async () => {
  const { start, write } = build()
  write('.next/server/ringspun', 'a file in place of the folder')
  const server = start()
  await server.set('/about', { html: tooLarge }, {})
  expect(await server.html('/about')).toBeUndefined()
})

test('the handler files load in the edge runtime, where using a bucket throws', () => {
  const program = `
    import { Cluster } from 'ringspun'
    import { nextCacheHandler, nextIncrementalCacheHandler } from 'ringspun/next'
    const bucket = (await Cluster.open()).bucket('next')
    console.log(nextIncrementalCacheHandler(bucket), await nextCacheHandler(bucket).get('key'))
    try { bucket.get('key') } catch (error) { console.log(error.code) }`
  const flags = ['--conditions=edge-light', '--input-type=module', '--eval', program]
  const options = { cwd: new URL('../..', import.meta.url), encoding: 'utf8' } as const
  expect(execFileSync(process.execPath, flags, options)).toBe('undefined undefined\nbundled\n')
})
