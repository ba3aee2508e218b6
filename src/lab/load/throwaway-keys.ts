// A view of a connection that redirects every request to a small set of throwaway keys, for the warm-up.
//
// Invariant: no key of the run is written or looked up, and the number and size of the values are bounded, so
// that they displace as little as possible on a full target.

import type { Millis } from '../../base/units.js'
import type { Receiver } from '../../redis-client/pipe.js'
import type { Connection, Found, Guarantees } from './targets/connection.js'
import { Command } from './workload.js'

export const throwawayKeysMax = 512
export const throwawayValueBytesMax = 1024
const deletesInFlight = 32

export class ThrowawayKeys implements Connection {
  readonly guarantees: Guarantees
  readonly stores: boolean
  private readonly names: string[] = []
  private readonly namesByKey = new Map<string, string>()
  private overflows = 0

  constructor(private readonly connection: Connection) {
    this.guarantees = connection.guarantees
    this.stores = connection.stores
  }

  get(key: string, receiver: Receiver<Found>): void {
    this.connection.get(this.nameOf(key), receiver)
  }

  put(
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    context: string | undefined,
    receiver: Receiver<unknown>,
  ): void {
    this.connection.put(this.nameOf(key), truncated(value), ttl, context, receiver)
  }

  delete(key: string, receiver: Receiver<unknown>): void {
    this.connection.delete(this.nameOf(key), receiver)
  }

  command({ name, words, keysAt }: Command, receiver: Receiver<unknown>): void {
    const sent = words.map((word) => (typeof word === 'string' ? word : truncated(word)))
    for (const at of keysAt) sent[at] = this.nameOf(words[at] as string)
    this.connection.command?.(new Command(name, sent, keysAt), receiver)
  }

  scan(entries: number): ReturnType<Connection['scan']> {
    return this.connection.scan(entries)
  }

  /** A key that cannot be deleted now has the run's prefix, so the run's own cleanup finds it. */
  async cleanUp(): Promise<number> {
    const left = [...this.names]
    const deleteSome = async () => {
      while (left.length > 0)
        await new Promise((resolve, reject) =>
          this.connection.delete(left.pop() as string, { resolve, reject }),
        )
    }
    await Promise.allSettled(Array.from({ length: deletesInFlight }, deleteSome))
    return 0
  }

  /** The run continues to use the connection. */
  async close(): Promise<void> {}

  /** Once all names are taken, further keys use them in rotation. */
  private nameOf(key: string): string {
    const { names, namesByKey } = this
    const known = namesByKey.get(key)
    if (known !== undefined) return known
    if (names.length === throwawayKeysMax) return names[this.overflows++ % names.length] as string
    const name = `ringspun-warm-up:${key}`
    names.push(name)
    namesByKey.set(key, name)
    return name
  }
}

function truncated(value: Uint8Array): Uint8Array {
  return value.length > throwawayValueBytesMax ? value.subarray(0, throwawayValueBytesMax) : value
}
