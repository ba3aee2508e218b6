// Writes a loaded value to the tier, in the background. The write takes its turn like a change, but is left
// out if the key is busy. A forced load must replace the tier's value, so it first waits for a busy key.
//
// Invariant: a value that was invalidated during its write, or whose write another thread may have passed, is
// removed again before the key's next call.

import { onAbort } from '../../../base/abort.js'
import { tierFailed } from '../../cluster/diagnostics.js'
import type { TierWrite, TierWriter } from '../tier/tier-writer.js'

/** What the write must know about its load. */
interface Load {
  readonly cache: string
  mayStore(): boolean
  isVoid(): boolean
  /** Voids this host's copies of the key. */
  fence(): Promise<void>
}

/**
 * Waits for the key's earlier writes on this host, unless the tier stays silent. The caller holds the key's
 * lease, so only a change can make the key busy again, and that revokes the load.
 */
export async function waitForTierWrites<T>(
  writer: TierWriter<T>,
  key: string,
  signal: AbortSignal,
): Promise<void> {
  const { order, places, tier } = writer
  if (tier.set === undefined) return
  const call = order.enter('delete')
  const place = places.create(key, undefined)
  const end = () => {
    places.leave(place)
    order.end(call)
  }
  const unsubscribe = onAbort(signal, end)
  const free = writer
    .flushKey(key)
    .then(() => order.turnOf(call, key))
    .then(() => places.waitForKey(place, call, undefined))
  await order.waits.inTime(call, free).catch(() => {})
  unsubscribe()
  end()
}

/**
 * Once this has resolved, changes wait for the write, so the load may release its lease. `written` is set if
 * the load's caller should wait for the write, which it does not with a write-behind tier.
 */
export async function startTierWrite<T>(
  writer: TierWriter<T>,
  key: string,
  write: TierWrite<T>,
  load: Load,
): Promise<{ readonly written?: Promise<void> }> {
  const { order, places, tier } = writer
  if (tier.set === undefined || writer.buffered(key) !== undefined || order.callOf(key) !== undefined)
    return {}
  const call = order.enter('set', write.tags)
  const place = places.create(key, write.tags)
  const end = () => {
    places.leave(place)
    order.end(call)
  }
  order.joinKey(call, key)
  const lease = await places.take(place)
  if (lease === undefined || lease.ahead !== undefined || !load.mayStore() || load.isVoid()) {
    end()
    return {}
  }
  call.hidesKey = true
  const send = (operation: 'set' | 'delete', request: (signal: AbortSignal) => unknown) => {
    const sent = order.send(call, request)
    const report = (error: unknown) => tierFailed(load.cache, operation, error)
    return { written: order.waits.inTime(call, sent).catch(report), settled: sent.catch(() => {}) }
  }
  const verify = async () => {
    const wasLost = await places.wasLost(place)
    if (!wasLost && !load.isVoid()) return
    places.unmark(place)
    await send('delete', (signal) => tier.delete?.(key, signal)).settled
    // Another thread may have copied the value from the tier in the meantime.
    if (wasLost) await load.fence()
  }
  const { written, settled } = send('set', (signal) => tier.set?.(key, write.value, write, signal))
  const ended = settled.then(verify).then(end, end)
  if ((tier.writes ?? 'through') === 'through') return { written }
  writer.loaded.add(ended)
  void ended.then(() => writer.loaded.delete(ended))
  return {}
}
