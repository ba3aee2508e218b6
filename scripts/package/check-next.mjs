// Checks `ringspun/next` with a real application. It installs Next.js and the tarball into an empty
// directory, adds the files from docs/guides/adapters.md verbatim along with a few routes, builds the
// application, and drives its server on loopback. This takes a few minutes, mostly to install and build.
// `node scripts/package/check-next.mjs 15` uses the newest release of that major version.
// With `--compare`, the site of next-site.mjs also runs on the built-in cache, whose failures do not count.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { driveSite, siteFiles } from './next-site.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const [line = '16'] = process.argv.slice(2).filter((argument) => argument !== '--compare')
const home = mkdtempSync(join(tmpdir(), 'ringspun-next-'))
const say = (text) => process.stdout.write(`${text}\n`)
let origin

const isNewest = line.startsWith('16')
const [life, tag] = isNewest ? ['cacheLife', 'cacheTag'] : ['unstable_cacheLife', 'unstable_cacheTag']

/** Returns the source of a page that shows the origin's response. */
const page = (name, lifetime) => `
    import { ${life} as cacheLife, ${tag} as cacheTag } from 'next/cache'
    export default async function Page() {
      'use cache'
      cacheTag('${name}')
      cacheLife(${lifetime})
      const answer = await fetch(process.env.ORIGIN + '${name}')
      return <p>{await answer.text()}</p>
    }`

/** The files of the application. Each page and route responds with the time at which it was generated. */
const files = {
  'package.json': '{ "name": "app", "private": true, "type": "module" }',
  'app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>',
  'app/page.js': page('page', '{ stale: 300, revalidate: 900, expire: Infinity }'),
  'app/long/page.js': page('long', '{ stale: 300, revalidate: 1, expire: 86400 }'),
  'app/slow/page.js': page('slow', "'max'"),
  'app/function/route.js': `
    import { ${tag} as cacheTag } from 'next/cache'
    import { connection } from 'next/server'
    async function time() {
      'use cache'
      cacheTag('function')
      return process.hrtime.bigint().toString()
    }
    export async function GET() {
      await connection()
      return new Response(await time())
    }`,
  'app/fetch/route.js': `
    import { connection } from 'next/server'
    export async function GET() {
      await connection()
      const answer = await fetch(process.env.ORIGIN, { cache: 'force-cache', next: { tags: ['fetch'] } })
      return new Response(await answer.text())
    }`,
  'app/revalidate/route.js': `
    import { revalidateTag } from 'next/cache'
    export async function POST(request) {
      const { tag, profile } = await request.json()
      revalidateTag(tag, profile)
      return new Response('done')
    }`,
}

const manual = readFileSync(join(root, 'docs/guides/adapters.md'), 'utf8')

function writeFiles(application) {
  const shown = [...manual.matchAll(/^```mjs\n\/\/ (\S+)\n([\s\S]+?)^```$/gm)].map(([, name, text]) => [
    name,
    text,
  ])
  if (shown.length !== 4)
    throw new Error(`docs/guides/adapters.md shows ${shown.length} files for Next.js, not 4`)
  for (const [name, text] of [...Object.entries(application), ...shown]) {
    mkdirSync(dirname(join(home, name)), { recursive: true })
    writeFileSync(join(home, name), isNewest ? text : olderConfiguration(text))
  }
}

/** Adapts the configuration as docs/guides/adapters.md describes for Next.js 15. */
function olderConfiguration(text) {
  return text
    .replace('  cacheComponents: true,\n', '')
    .replace(/cacheHandlers: (.*),\n/, 'experimental: { useCache: true, cacheHandlers: $1 },\n')
}

/** The origin responds with the current time. These fields make its response large, or hold it back. */
const answers = { isLong: false, asked: () => {}, held: undefined }

async function answer(request, response) {
  const time = process.hrtime.bigint().toString()
  if (request.url === '/slow') {
    answers.asked()
    await answers.held
  }
  response.end(request.url === '/long' && answers.isLong ? `${time} ${'long '.repeat(1_800_000)}` : time)
}

/** Runs a command without blocking, because pages fetch from this process's origin while they are built. */
async function run(command, args, cwd = home) {
  const began = Date.now()
  const env = { ...process.env, ORIGIN: `http://127.0.0.1:${origin.address().port}/` }
  const child = spawn(command, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
  const said = []
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => said.push(text))
  const [status] = await once(child, 'close')
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}\n${said.join('')}`)
  say(`  ok    ${command} ${args.slice(0, 2).join(' ')} (${((Date.now() - began) / 1000).toFixed(0)} s)`)
}

const next = join(home, 'node_modules/next/dist/bin/next')

/** Stops the holder process, which would otherwise linger for a minute. */
async function endHolder() {
  const file = join(home, '.next/cache/ringspun/processes/pid')
  if (!existsSync(file)) return
  process.kill(Number(readFileSync(file, 'utf8')), 'SIGTERM')
  await sleep(3_000)
  rmSync(file, { force: true })
}

/** Starts the server and returns its address as soon as it says that it is ready. */
async function start() {
  const server = spawn(process.execPath, [next, 'start', '-H', '127.0.0.1', '-p', '0'], {
    cwd: home,
    env: { ...process.env, ORIGIN: `http://127.0.0.1:${origin.address().port}/` },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let said = ''
  for await (const text of server.stdout.iterator({ destroyOnReturn: false })) {
    said += text
    const url = /http:\/\/127\.0\.0\.1:\d+/.exec(said)?.[0]
    if (url === undefined || !said.includes('Ready')) continue
    server.stdout.resume()
    return { server, url }
  }
  throw new Error(`next start exited: ${said}`)
}

/** Writes the file from the guide that lets several servers share one cache. */
function shareCache() {
  const [, text] = /^```mjs\n(import [^`]+ shared: true [\s\S]+?)^```$/m.exec(manual) ?? []
  if (text === undefined) throw new Error('docs/guides/adapters.md does not show how servers share a cache')
  writeFileSync(join(home, 'cache-bucket.mjs'), text)
}

function check(name, isTrue) {
  say(`  ${isTrue ? 'ok   ' : 'FAIL '} ${name}`)
  if (!isTrue) process.exitCode = 1
}

/** Creates a client that sends its requests to the servers round-robin. */
function clientOf(urls) {
  let requests = 0
  const next = () => urls[++requests % urls.length]
  // A server may close an idle connection just when it is used again.
  const headers = { connection: 'close' }
  const get = async (path) => /\d{10,}/.exec(await (await fetch(next() + path, { headers })).text())?.[0]
  const revalidate = (tag, profile) =>
    fetch(`${next()}/revalidate`, { method: 'POST', body: JSON.stringify({ tag, profile }) })
  /** Waits until the response for a path changes. Returns false on a timeout. */
  const changes = async (path, old) => {
    for (const until = Date.now() + 30_000; Date.now() < until; await sleep(100))
      if ((await get(path)) !== old) return true
    return false
  }
  return { get, revalidate, changes }
}

async function drive({ get, revalidate, changes }) {
  for (const [path, tag] of [
    ['/function', 'function'],
    ['/fetch', 'fetch'],
    ['/', 'page'],
  ]) {
    const first = await get(path)
    check(`${tag}: served from the cache`, first !== undefined && (await get(path)) === first)
    await revalidate(tag, { expire: 0 })
    const second = await get(path)
    check(
      `${tag}: regenerated and cached after revalidateTag`,
      second !== first && (await get(path)) === second,
    )
    if (!isNewest) continue
    await revalidate(tag, 'max')
    check(`${tag}: revalidateTag(tag, 'max') serves the old value once`, (await get(path)) === second)
    check(`${tag}: 'max' regenerates the value in the background`, await changes(path, second))
    const third = await get(path)
    await revalidate(tag, { expire: 0 })
    await revalidate(tag, 'max')
    check(`${tag}: an expired entry stays expired after 'max'`, (await get(path)) !== third)
  }
}

/** Checks pages that are revalidated while they render, or that outgrow the bucket's size limit. */
async function driveOrigin({ get, revalidate, changes }) {
  await revalidate('slow', { expire: 0 })
  const asked = new Promise((resolve) => Object.assign(answers, { asked: resolve }))
  let answerNow
  answers.held = new Promise((resolve) => (answerNow = resolve))
  const first = get('/slow')
  await asked
  await revalidate('slow', { expire: 0 })
  answers.held = undefined
  answerNow()
  // Next.js would make a request that arrives before this one finishes wait for the same page.
  const old = await first
  check('slow: a page revalidated during rendering is regenerated', (await get('/slow')) !== old)
  const short = await get('/long')
  answers.isLong = true
  check('long: a page that outgrows the bucket is not served in its old form', await changes('/long', short))
  await sleep(2_000)
  check('long: the old page is not served later either', (await get('/long')) !== short)
  answers.isLong = false
}

/** Builds the next version while servers are running, and starts one of its servers alongside them. */
async function rebuild(urls, { get }) {
  const old = await get('/function')
  writeFileSync(
    join(home, 'app/layout.js'),
    files['app/layout.js'].replace('<body>', '<body><b>next build</b>'),
  )
  await run(process.execPath, [next, 'build'])
  const all = await Promise.all(urls.map(async (url) => (await fetch(`${url}/function`)).text()))
  check(
    'next build preserves the cache of running servers',
    all.every((text) => text === old),
  )
  const { server, url } = await start()
  const html = await (await fetch(url)).text()
  check('a server of the new build serves its own pages', html.includes('next build'))
  server.kill()
  await once(server, 'close')
}

/** Replaces the application with the ordinary site. `configure` edits the guide's next.config.mjs. */
async function checkSite(title, configure, report) {
  say(`  ${title}:`)
  rmSync(join(home, 'app'), { recursive: true })
  writeFiles(siteFiles)
  const config = join(home, 'next.config.mjs')
  writeFileSync(config, configure(readFileSync(config, 'utf8')))
  await run(process.execPath, [next, 'build'])
  let running
  const stop = () => running?.server.kill() && once(running.server, 'close')
  const restart = async () => {
    await stop()
    running = await start()
    return running.url
  }
  await driveSite(restart, report).finally(stop)
}

try {
  origin = createServer(answer)
  await once(origin.listen(0, '127.0.0.1'), 'listening')
  await run('npm', ['pack', '--ignore-scripts', '--pack-destination', home], root)
  writeFiles(files)
  const packed = readdirSync(home).find((name) => name.endsWith('.tgz'))
  const packages = [`next@${line}`, 'react@19', 'react-dom@19', join(home, packed)]
  await run('npm', ['install', '--no-audit', '--no-fund', ...packages])
  await run(process.execPath, [next, 'build'])
  for (const count of [1, 3]) {
    if (count > 1) shareCache()
    say(`  ${count} server${count > 1 ? 's that share a cache' : ''}:`)
    const running = await Promise.all(Array.from({ length: count }, start))
    const urls = running.map(({ url }) => url)
    try {
      await drive(clientOf(urls))
      await driveOrigin(clientOf(urls))
      if (count > 1) await rebuild(urls, clientOf(urls))
    } finally {
      for (const { server } of running) server.kill()
      await Promise.all(running.map(({ server }) => once(server, 'close')))
    }
  }
  await endHolder()
  // Cache Components allow neither `dynamicParams` nor edge routes.
  await checkSite('an ordinary site', (text) => text.replace('  cacheComponents: true,\n', ''), check)
  if (process.argv.includes('--compare')) {
    const report = (name, isTrue) => say(`  ${isTrue ? 'yes  ' : 'no   '} ${name}`)
    await checkSite('the same site with the built-in cache', () => 'export default {}', report)
  }
} finally {
  origin?.close()
  await endHolder()
  rmSync(home, { recursive: true, force: true })
}
