// Saves sessions so that a request in flight does not undo a logout. express-session saves a request's copy
// of the session when the response ends, even if another request has destroyed the session since.
//
// Invariant: once a request's session has been stored, a save replaces only a live session, or the very
// version that the request knows, which has merely expired. Every other save is a plain put.

import type { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Bucket, ContextToken } from '../client/api/api.js'
import { continueAfter } from './pending-writes.js'
import type { SessionHome } from './session-home.js'

/** The result of a read or a write. It computes its context on demand, and few saves need one. */
interface Version {
  readonly context: ContextToken | undefined
}

export type Renewal = (Version & { readonly written: boolean }) | undefined

interface Origin {
  readonly id: string
  /** The latest version that this copy was read from, saved or renewed as, once its saves have settled. */
  version: Version | Promise<Version>
}

export class SessionSaves {
  private readonly origins = new WeakMap<object, Origin>()

  constructor(private readonly home: SessionHome) {}

  noteRead(data: unknown, id: string, version: Version): void {
    this.origins.set(Object(data), { id, version })
  }

  /** Records that a request's session was built from `data`, which may or may not come from the store. */
  noteCreated(session: object, data: object): void {
    const origin = this.origins.get(data)
    if (origin !== undefined) this.origins.set(session, { ...origin })
  }

  /** A request knows the version that its own renewal has written. */
  renew(id: string, session: object, write: (isCurrent: boolean) => Promise<Renewal>): Promise<Renewal> {
    const renewed = this.home.change(id, write)
    const origin = this.origins.get(session)
    if (origin?.id !== id) return renewed
    const known = origin.version
    origin.version = renewed.then(
      (result) => (result?.written ? result : known),
      () => known,
    )
    return renewed
  }

  /** Resolves without writing if the session has been destroyed. */
  save(bucket: Bucket<string>, id: string, session: object, expiresAt: Millis): Promise<Version> {
    const text = JSON.stringify(session)
    const put = () => bucket.put(id, text, { expiresAt })
    if (!belongsToRequest(session, id)) return this.home.write(id, put)
    const origin = this.origins.get(session)
    if (origin?.id !== id)
      return this.home.write(id, put).then((version) => {
        this.origins.set(session, { id, version })
        return version
      })
    const known = origin.version
    const saved = this.home.change(id, () => saveUnlessDestroyed(bucket, id, text, expiresAt, known))
    origin.version = saved.catch(() => known)
    return saved
  }
}

/** Whether this is the `req.session` of express-session, rather than data that the application passes. */
export function belongsToRequest(
  session: { readonly id?: unknown; readonly req?: unknown },
  id: string,
): boolean {
  return session.id === id && session.req !== undefined
}

/** Resolves to the new version, or to `known` if nothing was written. */
function saveUnlessDestroyed(
  bucket: Bucket<string>,
  id: string,
  text: string,
  expiresAt: Millis,
  known: Origin['version'],
): Promise<Version> {
  const updated = bucket.update(id, (stored) => (stored === undefined ? undefined : text), { expiresAt })
  const outcome = updated.then(async (result) => ({
    isWritten: result.written,
    version: result.written ? result : await known,
  }))
  return continueAfter(bucket, outcome, ({ isWritten, version }) => {
    if (isWritten) return version
    // A delete or a clear changes the stored version, whereas expiry does not.
    return bucket
      .put(id, text, { expiresAt, context: version.context, condition: 'unchanged' })
      .catch((error: Partial<RingspunError>) => {
        if (error.code !== 'condition-failed') throw error
        return version
      })
  })
}
