// Compares the built-in store of @fastify/session with ringspun/session.
import { setTimeout as sleep } from 'node:timers/promises'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import fastify from 'fastify'
import { Cluster } from 'ringspun'
import { sessionStore } from 'ringspun/session'

export const name = '@fastify/session'

const acts = {
  '/login': (session) => {
    session.user = 'ann'
    session.at = new Date(0)
  },
  '/regenerate': (session) => session.regenerate(['user']),
  '/destroy': (session) => session.destroy(),
  '/reload': (session) => session.reload(),
  '/save': (session) => session.save(),
  '/touch': (session) => session.touch(),
  '/longer': (session) => session.options({ maxAge: 60_000 }),
}

/** Requests the paths in order, where a number is a pause in milliseconds. */
async function visits(store, options, paths, show = (session) => session?.user ?? 'no user') {
  const app = fastify()
  await app.register(fastifyCookie)
  await app.register(fastifySession, { secret: 's'.repeat(32), cookie: { secure: false }, ...options, store })
  app.get('*', async (request) => {
    await acts[request.url]?.(request.session)
    return show(request.session)
  })
  const seen = []
  let cookie = ''
  for (const url of paths) {
    if (typeof url === 'number') {
      await sleep(url)
      continue
    }
    const response = await app.inject({ url, headers: { cookie } })
    const [set, ...attributes] = [response.headers['set-cookie'] ?? ''].flat()[0].split('; ')
    if (set) cookie = set
    const kept = attributes.map((text) => (text.startsWith('Expires') ? 'Expires' : text)).join(' ')
    seen.push(`${url} ${response.body}${set ? ` (${set.split('=')[0]} ${kept})` : ''}`)
  }
  await app.close()
  return seen.join(', ')
}

const used = ['/', '/login', '/', '/']
const seconds = (count) => count * 1000
const brief = (more) => ({ cookie: { secure: false, maxAge: seconds(4), ...more } })
const often = (path) => [
  '/login',
  ...Array(4)
    .fill([seconds(1.5), path])
    .flat(),
]

/** Each entry is [option, function that observes a store, quotation from the manual about a difference]. */
const options = [
  ['cookie.maxAge, unused', (store) => visits(store, brief(), ['/login', seconds(5), '/'])],
  ['cookie.maxAge, used', (store) => visits(store, brief(), often('/'))],
  ['cookie.maxAge, used and saved', (store) => visits(store, brief(), often('/save'))],
  [
    'cookie.maxAge, used, rolling: false',
    (store) => visits(store, { ...brief(), rolling: false }, often('/')),
  ],
  ['session.options', (store) => visits(store, brief(), ['/login', '/longer', seconds(5), '/'])],
  [
    'cookie.expires',
    (store) =>
      visits(store, { cookie: { secure: false, expires: new Date(Date.now() + seconds(900)) } }, used),
  ],
  [
    'cookie, other attributes',
    (store) =>
      visits(
        store,
        brief({ domain: 'a.example', path: '/', httpOnly: false, sameSite: 'strict', partitioned: true }),
        used,
      ),
  ],
  ["cookie.secure: 'auto'", (store) => visits(store, { cookie: { secure: 'auto' } }, used)],
  ['cookieName, cookiePrefix', (store) => visits(store, { cookieName: 'own', cookiePrefix: 's:' }, used)],
  [
    'idGenerator',
    async (store) => {
      let made = 0
      const seen = await visits(store, { idGenerator: () => `id-${++made}` }, [...used, '/regenerate', '/'])
      return `${seen}; ${made} ids`
    },
  ],
  ['rolling: false', (store) => visits(store, { rolling: false }, used)],
  ['saveUninitialized: false', (store) => visits(store, { saveUninitialized: false }, used)],
  [
    'regenerate, destroy, reload, save, touch',
    (store) =>
      visits(store, brief(), ['/login', '/touch', '/reload', '/save', '/regenerate', '/', '/destroy', '/']),
  ],
  [
    'a date in a session',
    (store) => visits(store, {}, ['/login', '/'], ({ at }) => typeof at),
    'A `Date` stored in a session is returned as a string',
  ],
  [
    'a cookie without an end, and a bucket with a ttl of 3 s: unused',
    (store) => visits(store, {}, ['/login', seconds(4), '/']),
    "the session expires after it has been idle for the bucket's `ttl`, or for one day",
    { ttl: seconds(3) },
  ],
  [
    'the same, used, rolling: false',
    (store) => visits(store, { rolling: false }, often('/')),
    undefined,
    { ttl: seconds(3) },
  ],
]

export async function rows() {
  const cluster = await Cluster.open({ conflicts: 'last-write-wins' })
  const compared = options.map(async ([option, see, documented, properties], index) => {
    const bucket = cluster.bucket(`sessions-${index}`, properties)
    const [own, ours] = await Promise.all([see(new fastifySession.MemoryStore()), see(sessionStore(bucket))])
    return { option, own, ours, documented }
  })
  const found = await Promise.all(compared)
  await cluster.close()
  return found
}
