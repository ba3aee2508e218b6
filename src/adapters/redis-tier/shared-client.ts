// The background work that all tiers with one Redis client share. Their watchers run on one schedule, so one
// survey of a cluster (topology.ts) serves them all.
//
// Invariant: background work never connects a lazy client. The thread may serve values that other threads
// have cached, so its watchers cannot pause. They use a stand-in client until the application's is ready.

import type { Millis } from '../../base/units.js'
import { backgroundClock } from '../../runtime/threads/clock.js'
import { commandsOf, type RedisClient, type RedisCommands, type StandIn } from './client.js'
import { refreshEveryMs, verifyEveryMs, type Watcher } from './watcher.js'

type Scheduled = Pick<Watcher, 'recover' | 'verify'>

const sharedClients = new WeakMap<RedisClient, SharedClient>()

export function sharedClientOf(client: RedisClient): SharedClient {
  return sharedClients.getOrInsertComputed(
    client,
    () => new SharedClient(commandsOf(client), backgroundClock),
  )
}

export class SharedClient implements RedisCommands {
  private readonly watchers = new Set<Scheduled>()
  private stopTimers: readonly (() => void)[] = []
  private standIn: StandIn | undefined
  /** A stand-in that receives no more commands. It stays open for one interval, for its pending replies. */
  private retired: StandIn | undefined
  private isUsed = false

  constructor(
    private readonly client: RedisCommands,
    private readonly clock: typeof backgroundClock,
  ) {}

  private get current(): RedisCommands {
    return this.standIn ?? this.client
  }

  get keyPrefix(): string {
    return this.client.keyPrefix
  }

  get cluster(): RedisCommands['cluster'] {
    return this.current.cluster
  }

  readonly servers: RedisCommands['servers'] = () => this.current.servers()

  readonly send: RedisCommands['send'] = (command, key, args) => {
    if (!this.isUsed && this.isUnopened()) {
      if (this.watchers.size === 0) return Promise.reject(new Error('the tier is no longer watched'))
      this.standIn ??= this.client.createStandIn?.()
    }
    return this.current.send(command, key, args)
  }

  isUnopened(): boolean {
    return this.current.isUnopened()
  }

  /** Called for each request of a cache, which may connect the client like any command of the application. */
  markUsed(): void {
    this.isUsed = true
  }

  /** Runs the watcher's periodic work until the returned function is called. */
  schedule(watcher: Scheduled): () => void {
    if (this.watchers.size === 0) {
      this.stopTimers = [
        this.every(refreshEveryMs, () => this.recover()),
        this.every(verifyEveryMs, () => void this.verify()),
      ]
    }
    this.watchers.add(watcher)
    return () => {
      if (!this.watchers.delete(watcher) || this.watchers.size > 0) return
      for (const stop of this.stopTimers) stop()
      for (const each of [this.standIn, this.retired]) each?.close()
      this.standIn = this.retired = undefined
    }
  }

  async verify(): Promise<void> {
    await Promise.all(Array.from(this.watchers, (watcher) => watcher.verify()))
  }

  private recover(): void {
    this.retired?.close()
    this.retired = this.standIn?.isObsolete() ? this.standIn : undefined
    if (this.retired !== undefined) this.standIn = undefined
    for (const watcher of this.watchers) watcher.recover()
  }

  private every(ms: Millis, work: () => void): () => void {
    const run = () => {
      cancel = this.clock.after(ms, run)
      work()
    }
    let cancel = this.clock.after(ms, run)
    return () => cancel()
  }
}
