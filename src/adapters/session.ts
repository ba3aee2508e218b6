// The `ringspun/session` entry point, which makes a bucket the session store of express-session and
// @fastify/session.

import { EventEmitter } from 'node:events'
import type { Millis } from '../base/units.js'
import type { Bucket } from '../client/api/api.js'
import { expiresMax } from '../client/bucket/change.js'
import { threadWall } from '../runtime/threads/clock.js'
import { type BucketSource, checkedBucket, expiryAfter } from './checked-bucket.js'
import { checkPeerVersion } from './peer-versions.js'
import { SessionHome } from './session-home.js'
import { belongsToRequest, type Renewal, SessionSaves } from './session-saves.js'

export type { BucketSource }

// Equivalents of express-session's `Session` and `Cookie` classes, for sessions loaded from the store.
// express-session provides its classes only to stores that extend its own. These behave the same for an
// application, and spare `ringspun/session` a dependency on express-session.

/**
 * A session cookie. `expires` and `maxAge` are two views of one value, and setting either also sets the
 * period by which each use renews the session.
 */
class StoredCookie {
  #expires: Date | null | false | undefined
  path = '/'
  httpOnly = true
  originalMaxAge: number | null | false | undefined

  constructor({ expires, originalMaxAge, ...attributes }: Any) {
    Object.assign(this, attributes)
    this.#expires = typeof expires === 'string' ? new Date(expires) : expires
    this.originalMaxAge = originalMaxAge
  }

  get expires() {
    return this.#expires
  }

  set expires(expires) {
    this.#expires = expires
    this.originalMaxAge = this.maxAge
  }

  get maxAge() {
    return this.#expires instanceof Date ? this.#expires.getTime() - Date.now() : this.#expires
  }

  set maxAge(ms: number | null | false | undefined) {
    this.expires = typeof ms === 'number' ? new Date(Date.now() + ms) : ms
  }

  /** The attributes for `Set-Cookie`, which are also what is stored. */
  get data(): Any {
    return { ...this, expires: this.#expires }
  }

  toJSON(): Any {
    return this.data
  }

  serialize(name: string, value: string): string {
    const { domain, path, expires, httpOnly, secure, partitioned, priority, sameSite } = this.data
    const capital = (word: string) => word.charAt(0).toUpperCase() + word.slice(1).toLowerCase()
    const parts = [
      `${name}=${encodeURIComponent(value)}`,
      domain && `Domain=${domain}`,
      path && `Path=${path}`,
      expires && `Expires=${expires.toUTCString()}`,
      httpOnly && 'HttpOnly',
      secure && 'Secure',
      partitioned && 'Partitioned',
      priority && `Priority=${capital(priority)}`,
      sameSite && `SameSite=${capital(sameSite === true ? 'strict' : sameSite)}`,
    ]
    return parts.filter(Boolean).join('; ')
  }
}

/** A session. As in express-session, its methods call the store of its request. */
class StoredSession {
  declare readonly req: Any
  declare readonly id: string
  declare cookie: StoredCookie

  constructor(request: Any, { cookie, ...data }: Any) {
    Object.defineProperties(this, { req: { value: request }, id: { value: request.sessionID } })
    this.cookie = new StoredCookie(cookie)
    for (const [name, value] of Object.entries(data))
      if (!(name in this)) Object.assign(this, { [name]: value })
  }

  touch(): this {
    return this.resetMaxAge()
  }

  resetMaxAge(): this {
    this.cookie.maxAge = this.cookie.originalMaxAge
    return this
  }

  save(callback: (error?: Any) => void = () => {}): this {
    this.req.sessionStore.set(this.id, this, callback)
    return this
  }

  reload(callback: (error?: Any) => void): this {
    const { req } = this
    req.sessionStore.get(this.id, (error: Any, session: Any) => {
      if (error || !session) return callback(error || new Error('the session no longer exists'))
      req.sessionStore.createSession(req, session)
      callback()
    })
    return this
  }

  destroy(callback?: (error?: Any) => void): this {
    delete this.req.session
    this.req.sessionStore.destroy(this.id, callback)
    return this
  }

  regenerate(callback: (error?: Any) => void): this {
    this.req.sessionStore.regenerate(this.req, callback)
    return this
  }
}

// biome-ignore lint/suspicious/noExplicitAny: the application extends the framework's types.
type Any = any

/** The store interface that express-session and `@fastify/session` call. */
export interface SessionStore extends EventEmitter {
  get(id: string, callback: (error: Any, session?: Any) => void): void
  set(id: string, session: Any, callback?: (error?: Any) => void): void
  touch(id: string, session: Any, callback?: () => void): void
  destroy(id: string, callback?: (error?: Any) => void): void
  all(callback: (error: Any, sessions?: Record<string, Any> | null) => void): void
  length(callback: (error: Any, length?: number) => void): void
  clear(callback?: (error?: Any) => void): void
  /**
   * For `@fastify/session`. Replaces a session atomically if it still has this generation. Fails with the
   * code `ENOENT` if it was destroyed or regenerated.
   */
  compareAndSet(id: string, generation: string, session: Any, callback: (error?: Any) => void): void
  // For express-session only.
  createSession(request: Any, session: Any): Any
  regenerate(request: Any, callback: (error?: Any) => Any): void
  load(id: string, callback: (error: Any, session?: Any) => Any): void
}

/** The idle timeout of a session whose cookie has no expiry date, if the bucket has no `ttl`. */
const browserSessionMs: Millis = 86_400_000

function idleMsOf({ properties }: Bucket<string>): Millis {
  return properties.ttl || browserSessionMs
}

/**
 * Returns the session's expiry on the bucket's clock. The cookie uses `Date`, and the two differ when a test
 * moves one of them.
 */
function expiryOf({ cookie }: Any, idleMs: Millis): Millis {
  const ttl = cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : idleMs
  return Math.min(threadWall() + (Number.isNaN(ttl) ? idleMs : ttl), expiresMax)
}

async function readSession(bucket: Bucket<string>, id: string, saves: SessionSaves): Promise<Any> {
  const idleMs = idleMsOf(bucket)
  const read = await bucket.get(id)
  if (read.value === undefined) return null
  const session = JSON.parse(read.value)
  // @fastify/session does not call `touch`, so a read renews the session. Waiting until half the timeout
  // has passed avoids most of these writes. If one fails, the next read retries.
  const isDue = !session.cookie?.expires && read.expiresAt - threadWall() < idleMs / 2
  const version = isDue ? await bucket.expire(id, expiryOf(session, idleMs)).catch(() => read) : read
  saves.noteRead(session, id, version)
  return session
}

async function readAll(bucket: Bucket<string>): Promise<Record<string, Any>> {
  const all: [string, Any][] = []
  for await (const { key, values } of bucket.entries({ keyType: 'text' }))
    all.push([key, JSON.parse(values.at(-1) as string)])
  return Object.fromEntries(all)
}

/** Implements `compareAndSet`. If a session has no generation in its metadata, its id serves as one. */
async function replaceSession(
  bucket: Bucket<string>,
  id: string,
  generation: string,
  session: Any,
): Promise<boolean> {
  const text = JSON.stringify(session)
  const generationOf = (stored: string) => JSON.parse(stored).__fastifySessionMetadata?.generation ?? id
  const replace = (stored?: string) =>
    stored !== undefined && generationOf(stored) === generation ? text : undefined
  // A session whose cookie has expired is stored as expired, because a delete would skip the comparison.
  const expiresAt = Math.max(expiryOf(session, idleMsOf(bucket)), threadWall() - 1)
  return (await bucket.update(id, replace, { expiresAt })).written
}

function checkReplaced(written: boolean): void {
  if (!written) throw Object.assign(new Error('the session was destroyed or regenerated'), { code: 'ENOENT' })
}

/**
 * Implements `touch`. It also stores the cookie, which holds the expiry, and which the request may change.
 */
async function renewSession(
  bucket: Bucket<string>,
  id: string,
  { cookie }: Any,
  expiresAt: Millis,
  isCurrent: boolean,
): Promise<Renewal> {
  if (!isCurrent) {
    // Rewriting a stale copy would undo a logout on another host, so it waits until half the timeout has
    // passed.
    const storedUntil = (await bucket.get(id)).expiresAt
    if (expiresAt - storedUntil < storedUntil - threadWall()) return undefined
  }
  return bucket.update(id, (text) => text && JSON.stringify({ ...JSON.parse(text), cookie }), { expiresAt })
}

const whyNoCache = 'a cache may drop a session at any time, and has no conditional write to protect a logout'

/**
 * Creates a session store: `session({ store: sessionStore(cluster.bucket('sessions')), secret })`. A session
 * is stored as JSON under its id, and expires with its cookie. If the cookie has no expiry date, the session
 * expires after it has been idle for the bucket's `ttl`, or for one day if the bucket has none.
 */
export function sessionStore(of: BucketSource): SessionStore {
  checkPeerVersion('express-session')
  checkPeerVersion('@fastify/session')
  const sessions = checkedBucket<string>(of, 'sessionStore', { whyNoCache })
  const home = new SessionHome(sessions)
  const saves = new SessionSaves(home)
  const destroy = (bucket: Bucket<string>, id: string) => home.change(id, () => bucket.delete(id))
  const write = (id: string, session: Any, put: (bucket: Bucket<string>, at: Millis) => Promise<unknown>) =>
    sessions.write([id], (bucket) => {
      const expiresAt = expiryOf(session, idleMsOf(bucket))
      return expiresAt > threadWall() ? put(bucket, expiresAt) : destroy(bucket, id)
    })
  const save = (id: string, session: Any) => {
    if (!belongsToRequest(session, id))
      return write(id, session, (bucket, expiresAt) => saves.save(bucket, id, session, expiresAt))
    // An expired session is stored as expired. The request's next save would mistake a delete for a logout.
    return sessions.write([id], (bucket) =>
      saves.save(bucket, id, session, Math.max(expiryOf(session, idleMsOf(bucket)), expiryAfter(-1_000))),
    )
  }
  const count = () => sessions.read({}, (bucket) => bucket.count())
  const methods: Omit<SessionStore, keyof EventEmitter> & ThisType<SessionStore> = {
    get: (id, callback) =>
      callBack(
        sessions.read([id], (bucket) => home.read(id, () => readSession(bucket, id, saves))),
        callback,
      ),
    set: (id, session, callback) => callBack(save(id, session), callback),
    compareAndSet: (id, generation, session, callback) =>
      callBack(
        sessions
          .write([id], (bucket) => home.change(id, () => replaceSession(bucket, id, generation, session)))
          .then(checkReplaced),
        callback,
      ),
    touch: (id, session, callback) =>
      callBack(
        write(id, session, (bucket, expiresAt) =>
          saves.renew(id, session, (isCurrent) => renewSession(bucket, id, session, expiresAt, isCurrent)),
        ),
        callback,
      ),
    destroy: (id, callback) =>
      callBack(
        sessions.write([id], (bucket) => destroy(bucket, id)),
        callback,
      ),
    all: (callback) => callBack(sessions.read({}, readAll), callback),
    length: (callback) => callBack(count(), callback),
    clear: (callback) => callBack(sessions.clear(), callback),
    createSession(request, session) {
      request.session = new StoredSession(request, session)
      saves.noteCreated(request.session, session)
      return request.session
    },
    regenerate(request, callback) {
      this.destroy(request.sessionID, (error) => {
        // express-session adds `generate` to its store. It creates a new session for a request.
        ;(this as unknown as { readonly generate: (request: Any) => void }).generate(request)
        callback(error)
      })
    },
    load(id, callback) {
      this.get(id, (error, session) => {
        if (error || !session) callback(error)
        else callback(undefined, this.createSession({ sessionID: id, sessionStore: this }, session))
      })
    },
  }
  return Object.assign(new EventEmitter(), methods)
}

/** Calls back outside the promise chain, so an application exception is not mistaken for a store failure. */
function callBack<T>(promise: Promise<T>, callback: ((error: Any, result?: Any) => void) | undefined): void {
  promise.then(
    (result) => callback && process.nextTick(callback, null, result),
    (error: unknown) => callback && process.nextTick(callback, error),
  )
}
