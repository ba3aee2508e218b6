// Keyspace notifications: messages about changed keys, on channels that Redis names. CONFIG SET notify-keyspace-events switches them on for
// the subscribers of this server's thread.

import { RingspunError } from '../base/errors.js'
import type { Cluster } from '../client/api.js'
import { databaseBucket, databasesMax } from '../client/keys.js'
import { timeoutOf } from '../client/option-checks.js'
import type { BucketWatch, KeyEvent } from '../client/watch/bucket-watches.js'
import { eventsOf } from '../client/watch/messaging.js'
import { within } from '../runtime/threads/within.js'

/** Kinds of events that `A` stands for. This server has those of strings, of all types, and of expired keys. */
const allKinds = 'g$lshzxetd'
const otherFlags = 'KEmn'

const names = {
  put: { flag: '$', name: 'set' },
  delete: { flag: 'g', name: 'del' },
  expire: { flag: 'x', name: 'expired' },
} as const

export class KeyspaceNotifications {
  private readonly cluster: Cluster
  private readonly watches: readonly BucketWatch[]
  private flags_ = ''
  private isWatching = false

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.watches = Array.from({ length: databasesMax }, (_, database) => ({
      bucket: database === 0 ? 'default' : databaseBucket(database),
      prefix: '',
      isBegun: false,
      tell: (event) => this.heard(database, event),
    }))
  }

  /** As Redis writes them. */
  get flags(): string {
    return this.flags_
  }

  /** False for a flag that Redis does not know. Resolves when events are told. */
  async set(text: string): Promise<boolean> {
    const wanted = new Set(text.replace('A', allKinds))
    if ([...wanted].some((flag) => !allKinds.includes(flag) && !otherFlags.includes(flag))) return false
    const kinds = [...allKinds].filter((flag) => wanted.has(flag)).join('')
    const others = [...otherFlags].filter((flag) => wanted.has(flag)).join('')
    this.flags_ = `${kinds === allKinds ? 'A' : kinds}${others}`
    const isWanted = /[KE]/.test(others) && kinds !== ''
    if (isWanted !== this.isWatching) {
      this.isWatching = isWanted
      if (isWanted) await beginWatches(this.cluster, this.watches).catch((failure) => this.giveUp(failure))
      else eventsOf(this.cluster).unwatch(this.watches)
    }
    return true
  }

  private giveUp(failure: unknown): never {
    void this.set('')
    throw failure
  }

  private heard(database: number, event: KeyEvent): void {
    if (event.type === 'clear' || event.type === 'missed') return
    const { flag, name } = names[event.type]
    const { flags_: flags } = this
    if (!flags.includes(flag) && !flags.includes('A')) return
    const events = eventsOf(this.cluster)
    const key = Buffer.from(event.key, 'latin1')
    if (flags.includes('K')) events.deliver(`__keyspace@${database}__:${event.key}`, Buffer.from(name))
    if (flags.includes('E')) events.deliver(`__keyevent@${database}__:${name}`, key)
  }
}

// Begins the watches of a command, which is answered in time even while a node is silent.

/** Resolves when all nodes tell of changes. After a failure the caller ends the watches. */
export async function beginWatches(cluster: Cluster, watches: readonly BucketWatch[]): Promise<void> {
  const reason = 'a node does not answer, and its changes would be missed'
  await within(eventsOf(cluster).watch(watches), {
    ms: timeoutOf({}),
    late: () => new RingspunError('unavailable', reason),
  })
}
