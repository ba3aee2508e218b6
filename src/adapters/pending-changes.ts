// Orders the adapters' calls behind this thread's unfinished changes to a cache, as pending-writes.ts does
// for a bucket. A cache already applies changes in call order. However, its reads do not wait for them, and
// its `clear` may remove a value that is set before the clear returns.
//
// Invariants: a read of a key with an unfinished change is answered from that change. Only a set is ever
// delayed, and only by a clear, so closing the cluster cannot lose a removal. A later change of its key
// cancels a delayed set, and therefore cannot be overtaken by it.

import type { Millis } from '../base/units.js'
import { within } from '../runtime/threads/within.js'

/** How long a read waits to learn whether a set fails, before it returns that set's value. */
const outcomeMsMax: Millis = 100
/** How long a read waits for a change made through another cache object, before it reports a miss. */
const otherObjectMsMax: Millis = 2_000

interface Change<V> {
  /** Undefined for a removal. */
  readonly value: V | undefined
  readonly applied: Promise<unknown>
}

interface Clear extends Change<never> {
  readonly prefix: string
}

/** Starts a change. Later, `isLatest` reports whether no other change of its key has been called since. */
type Apply<R> = (isLatest: () => boolean) => Promise<R>
/** Handles the failure of a change. `isLatest` is false if a later change of its key has been called. */
type OnFailure<F = never> = (error: unknown, isLatest: boolean) => Promise<F>

interface NamedCache {
  readonly name: string
}

const byCache = new WeakMap<NamedCache, PendingChanges<unknown>>()
/** The instances that have an unfinished change. */
const busy = new Set<PendingChanges<unknown>>()

export class PendingChanges<V> {
  /** The latest change of each key, unless it has settled or a clear has followed it. */
  private readonly changes = new Map<string, Change<V>>()
  private readonly clears = new Set<Clear>()

  private constructor(private readonly name: string) {}

  /** Returns the instance that all stores on this cache object share. */
  static of<V>(cache: NamedCache): PendingChanges<V> {
    return byCache.getOrInsertComputed(cache, () => new PendingChanges(cache.name)) as PendingChanges<V>
  }

  /** Whether the cache itself can answer a read of this key at once. */
  isSettled(key: string): boolean {
    return busy.size === 0 || (this.latest(key) === undefined && this.elsewhere(key).length === 0)
  }

  /** Calls `read` synchronously if the key is settled. */
  read(key: string, read: () => Promise<V | undefined>): Promise<V | undefined> {
    return this.isSettled(key) ? read() : this.readChanging(key, read)
  }

  private async readChanging(key: string, read: () => Promise<V | undefined>): Promise<V | undefined> {
    const others = this.elsewhere(key)
    const own = this.latest(key)
    if (own !== undefined && others.length === 0) {
      if (own.value === undefined) return undefined
      return (await within(outcomeOf(own), { ms: outcomeMsMax })) === false ? undefined : own.value
    }
    const outcomes = Promise.all([own && outcomeOf(own), ...others.map(outcomeOf)])
    return (await within(outcomes, { ms: otherObjectMsMax })) && read()
  }

  /** Resolves when the unfinished changes of the keys with this prefix, through any object, have settled. */
  async settled(prefix: string): Promise<void> {
    const earlier: Change<unknown>[] = []
    for (const { name, changes, clears } of busy) {
      if (name !== this.name) continue
      for (const [key, change] of changes) if (key.startsWith(prefix)) earlier.push(change)
      for (const clear of clears)
        if (prefix.startsWith(clear.prefix) || clear.prefix.startsWith(prefix)) earlier.push(clear)
    }
    await Promise.all(earlier.map(outcomeOf))
  }

  /** Tracks a set, which `apply` starts after the earlier clears of its key. Resolves to its success. */
  set(key: string, value: V, apply: Apply<void>, onFailure: OnFailure<false>): Promise<boolean> {
    const clears = this.clearsOf(key)
    const applyLater: Apply<void> = async (isLatest) => {
      await Promise.all(clears.map(outcomeOf))
      if (isLatest()) await apply(isLatest)
    }
    const changed = this.change(key, value, clears.length === 0 ? apply : applyLater, onFailure)
    return changed.then((result) => result !== false)
  }

  /** Resolves to whether the key existed. The cache cannot know that if it has yet to receive a set. */
  delete(key: string, apply: Apply<boolean>, onFailure: OnFailure): Promise<boolean> {
    const earlier = this.latest(key)
    const deleted = this.change(key, undefined, apply, onFailure)
    return earlier === undefined ? deleted : deleted.then(() => earlier.value !== undefined)
  }

  /** Starts a change at once, and tracks it until it has settled. `value` is undefined for a removal. */
  change<R, F>(key: string, value: V | undefined, apply: Apply<R>, onFailure: OnFailure<F>): Promise<R | F> {
    const isLatest = () => this.changes.get(key) === change
    const forget = () => {
      const wasLatest = isLatest()
      if (wasLatest) this.changes.delete(key)
      this.noteIfIdle()
      return wasLatest
    }
    const applied = apply(isLatest)
    const change: Change<V> = { value, applied }
    this.changes.set(key, change)
    busy.add(this)
    return applied.then(
      (result) => {
        forget()
        return result
      },
      (error: unknown) => onFailure(error, forget()),
    )
  }

  /** Tracks a clear of the keys with this prefix, which has just been called. */
  clear(prefix: string, applied: Promise<void>): Promise<void> {
    for (const key of this.changes.keys()) if (key.startsWith(prefix)) this.changes.delete(key)
    const clear: Clear = { prefix, value: undefined, applied }
    this.clears.add(clear)
    busy.add(this)
    return applied.finally(() => {
      this.clears.delete(clear)
      this.noteIfIdle()
    })
  }

  private noteIfIdle(): void {
    if (this.changes.size + this.clears.size === 0) busy.delete(this)
  }

  private latest(key: string): Change<V> | undefined {
    return this.changes.get(key) ?? this.clearsOf(key).at(-1)
  }

  private clearsOf(key: string): Clear[] {
    return this.clears.size === 0 ? [] : [...this.clears].filter(({ prefix }) => key.startsWith(prefix))
  }

  /**
   * Returns the key's changes through other objects of the same name. Such an object may also belong to
   * another cluster or namespace, so a read can wait for these changes, but must not use their values.
   */
  private elsewhere(key: string): Change<unknown>[] {
    const changes: Change<unknown>[] = []
    for (const other of busy) {
      const change = other !== this && other.name === this.name ? other.latest(key) : undefined
      if (change !== undefined) changes.push(change)
    }
    return changes
  }
}

/** Resolves to whether the change has succeeded. */
function outcomeOf({ applied }: Change<unknown>): Promise<boolean> {
  return applied.then(
    () => true,
    () => false,
  )
}
