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
  readonly getOrLoad: Connection['getOrLoad']
  private readonly names: string[] = []
  private readonly namesByKey = new Map<string, string>()
  /** For each command template, the keys of the commands that were sent with names of their own. */
  private readonly keysByTemplate = new Map<string, (readonly string[])[]>()
  private overflows = 0

  constructor(private readonly connection: Connection) {
    this.guarantees = connection.guarantees
    this.stores = connection.stores
    this.getOrLoad =
      connection.getOrLoad &&
      ((key, ttl, load, receiver) =>
        connection.getOrLoad?.(this.nameOf(key), ttl, () => load().then(truncated), receiver))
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
    const keys = this.keysFor(
      name,
      keysAt.map((at) => words[at] as string),
    )
    const sent = words.map((word) => (typeof word === 'string' ? word : truncated(word)))
    for (const [index, key] of keys?.entries() ?? []) sent[keysAt[index] as number] = this.nameOf(key)
    const command = keys === undefined ? new Command(name, ['PING'], []) : new Command(name, sent, keysAt)
    this.connection.command?.(command, receiver)
  }

  /**
   * Once all names are taken, a command uses the keys of an earlier command of its template. Any other key
   * could hold another type, or belong to another hash slot. Returns undefined if there is no such command.
   */
  private keysFor(template: string, keys: readonly string[]): readonly string[] | undefined {
    const earlier = this.keysByTemplate.get(template) ?? []
    const added = keys.filter((key) => !this.namesByKey.has(key)).length
    if (this.names.length + added > throwawayKeysMax) return earlier[this.overflows++ % earlier.length]
    if (added > 0 || earlier.length === 0) {
      earlier.push(keys)
      this.keysByTemplate.set(template, earlier)
    }
    return keys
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
