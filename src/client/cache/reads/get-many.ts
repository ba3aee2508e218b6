// One call of `getMany`. Each key is read as by `get`, one window of keys at a time.
//
// Invariant: a call that has been accepted reads all its keys, even if the cluster starts to close.

import type { KeyInput } from '../../api/api.js'
import { windowMax } from '../../bucket/batch.js'
import type { ClusterCore } from '../../cluster/core.js'
import { pace } from '../../requests/pace.js'
import type { CacheContext } from '../loading/context.js'
import { get } from './hits.js'

/** `stored` are valid keys of the cache's bucket. */
export async function getMany<T>(
  cache: { readonly context: CacheContext<T> },
  core: ClusterCore,
  stored: readonly KeyInput[],
): Promise<(T | undefined)[]> {
  const { calls } = cache.context.tables
  core.current.requests.check(undefined)
  calls.enter()
  try {
    const values: (T | undefined)[] = []
    while (values.length < stored.length) {
      const reads: Promise<T | undefined>[] = []
      const end = Math.min(stored.length, values.length + windowMax)
      const read = async (key: KeyInput) => core.current.requests.continueCall(() => get(cache.context, key))
      do reads.push(read(stored[values.length + reads.length] as KeyInput))
      while (values.length + reads.length < end && !pace.isSpent())
      values.push(...(await pace.follow(Promise.all(reads))))
    }
    return values
  } finally {
    calls.exit()
  }
}
