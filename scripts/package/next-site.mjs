// An ordinary Next.js site for check-next.mjs, with a middleware, an edge route and every kind of prerendered
// page, and the checks that it must pass. Each page shows the time at which it was rendered.
import { setTimeout as sleep } from 'node:timers/promises'

const appPage = (content, exports = '') => `
  import { buildOnly, time } from '@/content'
  ${exports}
  export default function Page() { return <main>${content}</main> }`
const pagesPage = (content, exports = '') => `
  import { buildOnly, time } from '@/content'
  ${exports}
  export const getStaticProps = () => ({ props: { text: ${content} } })
  export default function Page({ text }) { return <main>{text}</main> }`
const params = "export const generateStaticParams = () => [{ id: 'a' }, { id: 'é' }, { id: 'unread' }]"

export const siteFiles = {
  'jsconfig.json': '{ "compilerOptions": { "baseUrl": ".", "paths": { "@/*": ["./*"] } } }',
  'content.js': `
    export const time = () => String(Date.now())
    export function buildOnly() {
      if (process.env.NEXT_PHASE !== 'phase-production-build') throw new Error('the content is unavailable')
      return time()
    }`,
  'middleware.js': `
    import { NextResponse } from 'next/server'
    export const middleware = () => NextResponse.next({ headers: { 'x-middleware': 'seen' } })`,
  'app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>',
  'app/page.js': appPage('{buildOnly()}'),
  'app/news/[id]/page.js': appPage('{time()}', params),
  'app/fixed/[id]/page.js': appPage('{time()}', `${params}; export const dynamicParams = false`),
  'app/large/[id]/page.js': appPage("{time()}<p>{'long '.repeat(200_000)}</p>", params),
  'app/feed/route.js': `
    import { buildOnly } from '@/content'
    export const dynamic = 'force-static'
    export const GET = () => new Response('<main>' + buildOnly())`,
  'app/revalidate/route.js': `
    import { revalidatePath } from 'next/cache'
    export const runtime = 'edge'
    export function POST(request) {
      revalidatePath(request.nextUrl.searchParams.get('path'))
      return new Response('done')
    }`,
  'pages/terms.js': pagesPage('buildOnly()'),
  'pages/post/[id].js': pagesPage(
    'time()',
    "export const getStaticPaths = () => ({ paths: ['/post/a'], fallback: false })",
  ),
  'pages/api/revalidate.js': `
    export default async (request, response) => response.end(await response.revalidate(request.query.path))`,
}

/** `restart` replaces the server with one whose bucket is empty, and returns its address. */
export async function driveSite(restart, check) {
  const builtBy = Date.now()
  let url = await restart()
  const send = (path, method) => fetch(url + path, { method, headers: { connection: 'close' } })
  const timeOf = async (path) => Number(/<main>(\d+)/.exec(await (await send(path)).text())?.[1])
  const revalidate = async (path) => {
    await (await send(`${path.startsWith('/post') ? '/api' : ''}/revalidate?path=${path}`, 'POST')).text()
    // Next.js applies the revalidation after the response.
    await sleep(1_000)
  }
  const changing = ['/news/a', '/fixed/a', '/large/a', '/post/a']
  check('the middleware runs', (await send('/')).headers.get('x-middleware') === 'seen')
  for (const path of ['/', '/feed', '/terms', '/fixed/é', ...changing])
    check(`${path} is served as built`, (await timeOf(path)) < builtBy && (await timeOf(path)) < builtBy)
  check('/fixed/b is not found', (await send('/fixed/b')).status === 404)
  const rendered = await timeOf('/large/b')
  check('/large/b is rendered once', (await timeOf('/large/b')) === rendered)
  const times = new Map()
  for (const path of changing) {
    await revalidate(path)
    let time = await timeOf(path)
    // Next.js 15 regenerates this page in the background.
    for (let tries = 0; path === '/fixed/a' && time < builtBy && tries < 100; tries++)
      time = await sleep(100).then(() => timeOf(path))
    times.set(path, time)
    check(`${path} is regenerated once`, time > builtBy && (await timeOf(path)) === time)
  }
  await revalidate('/fixed/unread')
  check('/fixed/unread is found after a revalidation', (await timeOf('/fixed/unread')) > 0)
  await revalidate('/news/a')
  url = await restart()
  check('/news/a stays revalidated after a restart', (await timeOf('/news/a')) > times.get('/news/a'))
  for (const path of changing.slice(1))
    check(`${path} keeps its new version after a restart`, (await timeOf(path)) === times.get(path))
  check('/ is served as built after a restart', (await timeOf('/')) < builtBy)
}
