// A second-level store that all processes of a run share with another host. Its calls take time, may
// overtake each other, and may fail or never get a response. Like the Redis tier, it discards a loaded value
// if the key has changed since the thread last read it.
//
// Invariant: a call takes effect before its response or never, even if its thread has paused or died.

import type { Random } from '../../../../../dist/base/random.js'
import type { Millis } from '../../../../../dist/base/units.js'
import type { Tier, TierChange, TierEntry } from '../../../../../dist/client/cache/api/api.js'
import { type Client, type History, nothing } from '../../history.js'
import type { Thread } from '../../system/thread.js'
import type { Value } from '../workload.js'
import type { TierProfile } from './features.js'

export const tierFailure = 'the tier fails'
const faultShare = 0.04
const jitter = 0.1
/** A silent `get` fails after this time, which is longer than the cache's own `get` waits for it. */
const silentGetMs: Millis = 2_500

/** A call of the tier's `set`, `delete` or `invalidate`. */
export interface TierWrite {
  readonly client: Client
  /** The key in the history. It is undefined for an invalidation and for a memoized call. */
  readonly key: string | undefined
  /** The ID of the value, or `nothing` for a removal. */
  readonly id: number
  readonly sentAt: Millis
  /** When the tier responds, whether or not the thread is ready for that. Infinity if it never does. */
  readonly answeredAt: Millis
}

/** When a call takes effect and when it gets its response, as times from now. */
interface Fate {
  readonly effectMs: Millis | undefined
  readonly responseMs: Millis
  readonly fails: boolean
}

export class SimulatedTier {
  readonly writes: TierWrite[] = []
  /** The key in the history for each stored key. */
  readonly keys = new Map<string, string>()
  private readonly entries = new Map<string, TierEntry<Value>>()
  /** Counts the changes. The two maps hold its value at the last change of each key and tag. */
  private version = 0
  private readonly keyVersions = new Map<string, number>()
  private readonly tagVersions = new Map<string | undefined, number>()
  private readonly connections = new Map<Thread, Tier<Value>>()
  private readonly lastEffectAt = new Map<Thread, Millis>()
  private readonly watchers = new Map<(change: TierChange) => void, Thread>()

  constructor(
    readonly profile: TierProfile,
    private readonly history: History,
    private readonly space: string,
    private readonly random: Random,
  ) {}

  /** No call takes longer than this, unless it is silent. */
  get callMsMax(): Millis {
    const { getMs, setMs, removeMs, fault } = this.profile
    return Math.max(getMs, setMs, removeMs, fault === 'silent' ? silentGetMs : 0) * (1 + jitter)
  }

  /** Returns the tier object of the client's thread. */
  connect(client: Client): Tier<Value> {
    return this.connections.getOrInsertComputed(client.thread, () => this.createConnection(client))
  }

  private createConnection(client: Client): Tier<Value> {
    const { getMs, setMs, removeMs, behindMs, isWatched } = this.profile
    const readVersions = new Map<string, number>()
    const watch: Tier<Value>['watch'] = (changed) => {
      this.watchers.set(changed, client.thread)
      return () => void this.watchers.delete(changed)
    }
    return {
      get: async (key) => {
        const fate = this.drawFate(client, getMs, silentGetMs)
        const [entry, version] = await this.perform(
          client,
          fate,
          () => [this.read(key), this.version] as const,
        )
        readVersions.set(key, version)
        return entry
      },
      set: (key, value, { expiresAt, tags, isLoaded }, signal) => {
        const since = readVersions.get(key)
        const apply = () => {
          if (!isLoaded || !this.hasChanged(key, tags, since)) this.store(key, { value, expiresAt, tags })
        }
        return this.write(client, key, value.id, setMs, apply, signal)
      },
      delete: (key, signal) =>
        this.write(client, key, nothing, removeMs, () => this.store(key, undefined), signal),
      invalidate: (tags, _how, signal) =>
        this.write(client, undefined, nothing, removeMs, () => this.invalidate(tags), signal),
      ...(isWatched && { watch }),
      ...(behindMs !== undefined && { writes: { behind: behindMs } }),
    }
  }

  private drawFate({ thread }: Client, usualMs: Millis, silentMs: Millis): Fate {
    const { random, profile } = this
    const { now } = thread.system
    const ms = usualMs * (1 + jitter * (2 * random() - 1))
    const earliestMs = profile.isOrdered ? (this.lastEffectAt.get(thread) ?? 0) - now + 1e-6 : 0
    const effectMs = Math.max(earliestMs, ms * random())
    this.lastEffectAt.set(thread, now + effectMs)
    const responseMs = Math.max(ms, effectMs + 1e-6)
    if (profile.fault === undefined || random() >= faultShare) return { effectMs, responseMs, fails: false }
    return {
      effectMs: random() < 0.5 ? effectMs : undefined,
      responseMs: profile.fault === 'silent' ? silentMs : responseMs,
      fails: true,
    }
  }

  private perform<R>({ thread }: Client, { effectMs, responseMs, fails }: Fate, effect: () => R): Promise<R> {
    let result: R
    if (effectMs !== undefined)
      thread.system.timeline.schedule(effectMs, () => {
        result = effect()
      })
    return new Promise((resolve, reject) => {
      if (Number.isFinite(responseMs))
        thread.post(responseMs, () => (fails ? reject(new Error(tierFailure)) : resolve(result)))
    })
  }

  private write(
    client: Client,
    stored: string | undefined,
    id: number,
    ms: Millis,
    apply: () => void,
    signal: AbortSignal | undefined,
  ) {
    const fate = this.drawFate(client, ms, Number.POSITIVE_INFINITY)
    const key = stored === undefined ? undefined : this.keys.get(stored)
    const sentAt = client.thread.system.now
    this.writes.push({ client, key, id, sentAt, answeredAt: sentAt + fate.responseMs })
    const subject =
      stored === undefined ? 'invalidate' : `${id === nothing ? 'delete' : 'set'}(${key}, ${id})`
    const effect = fate.effectMs === undefined ? 'no effect' : `effect after ${fate.effectMs.toFixed(1)} ms`
    const response = `${fate.fails ? 'failure' : 'response'} after ${fate.responseMs.toFixed(1)} ms`
    client.thread.system.note(
      `${client.thread.name} tier of ${this.space}: ${subject}, ${effect}, ${response}`,
    )
    const end = this.history.beginTierCall(client, this.space, key === undefined ? undefined : [key])
    const responded = this.perform(client, fate, apply)
    // Half of the silent calls end when they are aborted. The others block their keys for good.
    const obeys = !Number.isFinite(fate.responseMs) && this.writes.length % 2 === 0
    const aborted = new Promise<void>((_, reject) => {
      if (obeys) signal?.addEventListener('abort', () => reject(new Error(tierFailure)))
    })
    return Promise.race([responded, aborted]).finally(end)
  }

  private hasChanged(key: string, tags: readonly string[], since: number | undefined): boolean {
    const versions = [
      this.keyVersions.get(key),
      ...[undefined, ...tags].map((tag) => this.tagVersions.get(tag)),
    ]
    return since === undefined || versions.some((version = 0) => version > since)
  }

  /** Reads an entry at once, as the other host does. */
  read(key: string): TierEntry<Value> | undefined {
    return this.entries.get(key)
  }

  store(key: string, entry: TierEntry<Value> | undefined): void {
    this.keyVersions.set(key, ++this.version)
    if (entry === undefined) this.entries.delete(key)
    else this.entries.set(key, entry)
  }

  /** Removes the entries with any of these tags, or all entries. */
  invalidate(tags: readonly string[] | undefined): void {
    this.version++
    for (const tag of tags ?? [undefined]) this.tagVersions.set(tag, this.version)
    for (const [key, entry] of this.entries)
      if (tags === undefined || entry.tags?.some((tag) => tags.includes(tag))) this.entries.delete(key)
  }

  /** Reports a change of the other host to the threads that watch the tier. */
  announce(change: TierChange): void {
    for (const [changed, thread] of this.watchers)
      thread.post(this.random(), () => this.watchers.has(changed) && changed(change))
  }
}
