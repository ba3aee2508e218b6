// A process's copy of a bucket, which a watch keeps up to date as the guide to events describes. It trusts a
// `delete` event without reading the key, so a key's last event must match its state.

import type { Millis } from '../../../../dist/base/units.js'
import type { Bucket } from '../../../../dist/client/api/api.js'
import type { Client } from '../history.js'
import { keyName, keyPrefix, type Value } from './workload.js'

const retryMs: Millis = 200
/** The time that the events of the last writes and repairs get to arrive. */
const settleMs: Millis = 1_200

export class WatchedCopy {
  /** The sorted IDs of each key's values, and the event that caused them to be read. */
  private readonly copy = new Map<string, { readonly ids: string; readonly cause: string }>()
  private readonly keys: readonly string[]
  private ending: string | undefined

  constructor(
    private readonly client: Client,
    private readonly bucket: Bucket<Value>,
    keys: number,
  ) {
    this.keys = Array.from({ length: keys }, (_, number) => keyName(number))
    this.follow().then(
      () => {
        this.ending = 'the watch has ended'
      },
      (error: Error) => {
        this.ending = `the watch has failed: ${error.message}`
      },
    )
  }

  private async follow(): Promise<void> {
    const { thread } = this.client
    for await (const event of this.bucket.watch({ prefix: keyPrefix, keyType: 'text' })) {
      const cause = `${event.type} at ${thread.system.now.toFixed(1)}`
      const keys = 'key' in event ? [event.key] : this.keys
      thread.system.note(`${thread.name} sees ${this.bucket.name} ${Object.values(event).join(' ')}`)
      const isGone = event.type === 'delete' || event.type === 'expire'
      const found = await Promise.all(keys.map((key) => (isGone ? '' : this.read(key))))
      for (const [at, key] of keys.entries()) this.copy.set(key, { ids: found[at] as string, cause })
    }
  }

  private async read(key: string): Promise<string> {
    const { client } = this
    for (;;) {
      try {
        const { values } = await this.bucket.get(key)
        return String(values.map(({ id }) => id).sort((a, b) => a - b))
      } catch (error) {
        if (client.leftAt <= client.thread.system.now) throw error
        await client.thread.sleep(retryMs)
      }
    }
  }

  /** Describes a key in which the copy differs from the bucket. Call it after the last write. */
  async difference(): Promise<string | undefined> {
    const { thread } = this.client
    await thread.sleep(settleMs)
    if (this.ending !== undefined) return `${thread.name}: ${this.ending}`
    for (const key of this.keys) {
      const { ids, cause } = this.copy.get(key) ?? { cause: 'no event' }
      const stored = await this.read(key)
      if (stored === '' && cause.startsWith('put'))
        return `${thread.name} last saw a ${cause} for the missing ${key}`
      if (ids !== stored)
        return `${thread.name} has [${ids}] for ${this.bucket.name} ${key} after ${cause}, instead of [${stored}]`
    }
    return undefined
  }
}
