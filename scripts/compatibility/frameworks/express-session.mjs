// Compares express-session's MemoryStore with ringspun/session, over HTTP.
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import session from 'express-session'
import { Cluster } from 'ringspun'
import { sessionStore } from 'ringspun/session'

export const name = 'express-session'

/** What a request does with its session, by path. Every response contains the session's user. */
const acts = {
  '/login': ({ session }, end) => {
    session.user = 'ann'
    end()
  },
  '/regenerate': ({ session }, end) => session.regenerate(end),
  '/destroy': ({ session }, end) => session.destroy(end),
  '/reload': ({ session }, end) => session.reload(end),
  '/save': ({ session }, end) => session.save(end),
  '/touch': ({ session }, end) => end(session.touch()),
  '/longer': ({ session }, end) => {
    session.cookie.maxAge = 60_000
    end()
  },
  '/unset': (request, end) => {
    delete request.session
    end()
  },
}

/**
 * Requests the paths in order, where a number is a pause in milliseconds. Returns each response along with
 * the attributes of its cookie.
 */
async function visits(store, options, paths) {
  const middleware = session({ store, secret: 's', resave: false, saveUninitialized: false, ...options })
  const server = createServer((request, response) =>
    middleware(request, response, () => {
      const end = () => response.end(request.session?.user ?? 'no user')
      if (acts[request.url]) acts[request.url](request, end)
      else end()
    }),
  )
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  const seen = []
  let cookie = ''
  for (const path of paths) {
    if (typeof path === 'number') {
      await sleep(path)
      continue
    }
    const headers = { cookie, 'x-forwarded-proto': 'https' }
    const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, { headers })
    const [set, ...attributes] = response.headers.get('set-cookie')?.split('; ') ?? []
    if (set) cookie = set
    const kept = attributes.map((text) => (text.startsWith('Expires') ? 'Expires' : text)).join(' ')
    seen.push(`${path} ${await response.text()}${set ? ` (${set.split('=')[0]} ${kept})` : ''}`)
  }
  server.close()
  return seen.join(', ')
}

const used = ['/', '/login', '/', '/']
const seconds = (count) => count * 1000
const day = { maxAge: 86_400_000 }
const call = (store, method, ...values) =>
  new Promise((resolve, reject) =>
    store[method](...values, (error, found) => (error ? reject(error) : resolve(found))),
  )
const ann = { cookie: { originalMaxAge: 60_000, expires: new Date(Date.now() + 60_000) }, user: 'ann' }

/** Each entry is [option, function that observes a store, quotation from the manual about a difference]. */
const options = [
  [
    'cookie.maxAge, unused',
    (store) => visits(store, { cookie: { maxAge: seconds(2) } }, ['/login', seconds(3), '/']),
  ],
  [
    'cookie.maxAge, used',
    (store) =>
      visits(store, { cookie: { maxAge: seconds(4) } }, [
        '/login',
        ...Array(5)
          .fill([seconds(1.5), '/'])
          .flat(),
      ]),
  ],
  [
    'cookie.maxAge, used and saved',
    (store) =>
      visits(store, { cookie: { maxAge: seconds(4) } }, [
        '/login',
        ...Array(4)
          .fill([seconds(1.5), '/save'])
          .flat(),
      ]),
  ],
  [
    'cookie.maxAge of one session',
    (store) => visits(store, { cookie: { maxAge: seconds(2) } }, ['/login', '/longer', seconds(3), '/']),
  ],
  [
    'cookie.expires',
    (store) => visits(store, { cookie: { expires: new Date(Date.now() + seconds(900)) } }, used),
  ],
  [
    'cookie, other attributes',
    (store) =>
      visits(
        store,
        {
          rolling: true,
          proxy: true,
          cookie: {
            ...day,
            domain: 'a.example',
            path: '/',
            httpOnly: false,
            secure: true,
            sameSite: 'strict',
            priority: 'high',
            partitioned: true,
          },
        },
        used,
      ),
  ],
  [
    "cookie.secure and sameSite: 'auto'",
    (store) =>
      visits(store, { rolling: true, proxy: true, cookie: { secure: 'auto', sameSite: 'auto' } }, used),
  ],
  [
    'cookie as a function',
    (store) => visits(store, { rolling: true, cookie: () => ({ ...day, sameSite: 'lax' }) }, used),
  ],
  [
    'genid',
    async (store) => {
      let made = 0
      const seen = await visits(store, { genid: () => `id-${++made}` }, [...used, '/regenerate', '/'])
      return `${seen}; ${made} ids`
    },
  ],
  ['name', (store) => visits(store, { name: 'own' }, used)],
  ['proxy', (store) => visits(store, { proxy: true, cookie: { secure: true } }, used)],
  ['resave', (store) => visits(store, { resave: true }, used)],
  ['rolling', (store) => visits(store, { rolling: true, cookie: day }, used)],
  ['saveUninitialized', (store) => visits(store, { saveUninitialized: true }, used)],
  ["unset: 'destroy'", (store) => visits(store, { unset: 'destroy' }, ['/login', '/unset', '/'])],
  ["unset: 'keep'", (store) => visits(store, { unset: 'keep' }, ['/login', '/unset', '/'])],
  [
    'regenerate, destroy, reload, save, touch',
    (store) =>
      visits(store, { cookie: day }, [
        '/login',
        '/touch',
        '/reload',
        '/save',
        '/regenerate',
        '/login',
        '/',
        '/destroy',
        '/',
      ]),
  ],
  [
    'store.load, all, length, clear',
    async (store) => {
      session({ store, secret: 's', proxy: true, resave: false, saveUninitialized: false })
      await call(store, 'set', 'id', ann)
      const loaded = await call(store, 'load', 'id')
      const all = Object.keys(await call(store, 'all'))
      const length = await call(store, 'length')
      await call(store, 'clear')
      return `${loaded.user}, ${all}, ${length}, ${await call(store, 'length')}`
    },
  ],
  [
    'a cookie without an end, and a bucket with a ttl of 2 s',
    (store) => visits(store, {}, ['/login', seconds(3), '/']),
    "the session expires after it has been idle for the bucket's `ttl`, or for one day",
    { ttl: seconds(2) },
  ],
]

export async function rows() {
  const cluster = await Cluster.open({ conflicts: 'last-write-wins' })
  const compared = options.map(async ([option, see, documented, properties], index) => {
    const bucket = cluster.bucket(`sessions-${index}`, properties)
    const [own, ours] = await Promise.all([see(new session.MemoryStore()), see(sessionStore(bucket))])
    return { option, own, ours, documented }
  })
  const found = await Promise.all(compared)
  await cluster.close()
  return found
}
