// A client's connection to a shared cache, through the public API alone. A fill is one `getOrSet`.
//
// The API does not say whether a call was a hit, or has waited for another process's loader. Each cached
// value therefore ends with the time at which its loader returned. A call that started earlier was a miss.

import type { Millis } from '../../../base/units.js'
import type { AttachedCluster } from '../../../client/api/api.js'
import type { Cache } from '../../../client/cache/api/api.js'
import type { Receiver } from '../../../redis-client/pipe.js'
import { now } from '../../../runtime/threads/clock.js'
import { workloadError } from '../workload.js'
import type { Connection, Found, Guarantees, Loaded } from './connection.js'
import { forward } from './in-process.js'

const timeBytes = 8

function withTime(value: Uint8Array, time: Millis): Buffer {
  const entry = Buffer.allocUnsafe(value.length + timeBytes)
  entry.set(value)
  entry.writeDoubleLE(time, value.length)
  return entry
}

export class CacheConnection implements Connection {
  readonly stores = true
  readonly guarantees: Guarantees = {
    consistency: 'linearizable',
    keepsSiblings: false,
    clockToleranceMs: 0,
    evicts: true,
    allowsMisses: true,
    settleMs: 1_000,
  }

  constructor(
    readonly cluster: AttachedCluster,
    private readonly cache: Cache<Buffer>,
  ) {}

  close(): Promise<void> {
    return this.cluster.close()
  }

  get(key: string, receiver: Receiver<Found>): void {
    this.cache.get(key).then(
      (entry) => receiver.resolve({ values: entry === undefined ? [] : [entry.subarray(0, -timeBytes)] }),
      (error) => receiver.reject(error),
    )
  }

  getOrLoad(
    key: string,
    ttl: Millis | undefined,
    load: () => Promise<Uint8Array>,
    receiver: Receiver<Loaded>,
  ): void {
    const calledAt = now()
    const loader = async (): Promise<Buffer> => withTime(await load(), now())
    this.cache.getOrSet(key, loader, ttl ? { ttl } : undefined).then(
      (entry) => {
        // A truncated entry counts as a hit, so that the verification rejects it.
        const isHit = entry.length < timeBytes || entry.readDoubleLE(entry.length - timeBytes) < calledAt
        receiver.resolve({ values: [entry.subarray(0, -timeBytes)], isHit })
      },
      (error) => receiver.reject(error),
    )
  }

  put(
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    _context: string | undefined,
    receiver: Receiver<unknown>,
  ): void {
    forward(this.cache.set(key, withTime(value, 0), ttl ? { ttl } : undefined), receiver)
  }

  delete(key: string, receiver: Receiver<unknown>): void {
    forward(this.cache.delete(key), receiver)
  }

  scan(): never {
    throw workloadError('it has scans, but a cache cannot list its keys')
  }

  async cleanUp(): Promise<number> {
    return 0
  }
}
