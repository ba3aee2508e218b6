// The contexts of a bucket with a home are signed with the home's secret, and use a hash of the key that is
// the same on all hosts.

import { crc32 } from '../../base/crc.js'
import { withoutGeneration } from '../../base/internal-key.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import { encodeContext, isContextOfHome } from '../../core/versions/context-codec.js'
import type { Context, StoredObject } from '../../core/versions/object.js'
import type { ContextToken } from '../api/api.js'
import { readToken, writeToken } from '../bucket/context-token.js'
import type { ResultSource } from '../bucket/results.js'
import type { ClusterCore } from '../cluster/core.js'
import type { HomeLink } from './home-link.js'

const sharedHash = (key: Key) => crc32(Buffer.from(withoutGeneration(key), 'latin1'))

/** The source of results whose contexts are valid on all hosts. */
export class HomedSource<T> implements ResultSource<T> {
  constructor(
    private readonly bucket: ResultSource<T>,
    private readonly core: ClusterCore,
    private readonly key: Key,
  ) {}

  get asOf(): Millis | undefined {
    return this.bucket.asOf
  }

  valuesOf(object: StoredObject | undefined, owned?: boolean, hash?: number, at?: Millis): T[] {
    return this.bucket.valuesOf(object, owned, hash, at)
  }

  token(context: Context, _hash: number, coordinator: NodeId): ContextToken {
    const { secret } = this.core.current.home as HomeLink
    return writeToken(encodeContext(context, sharedHash(this.key), secret, true), coordinator)
  }
}

/**
 * Decodes the context of a write. A context that is local to this host is accepted too, because it may date
 * from before the bucket had a home.
 */
export function readContext(
  { current: { home, secret } }: ClusterCore,
  key: Key,
  hash: number,
  token: ContextToken | undefined,
): ReturnType<typeof readToken> {
  return home !== undefined && typeof token === 'string' && isContextOfHome(token)
    ? readToken(token, sharedHash(key), home.secret)
    : readToken(token, hash, secret)
}
