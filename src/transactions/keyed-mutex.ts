// Lets the callers in one thread lock sets of keys, first come, first served. A caller joins the
// queues of all its keys in one step, so callers cannot deadlock.
//
// Invariant: a caller that has left is in no queue, so it holds up nobody.

import { Chain, type Link } from '../base/chain.js'

/** A caller's place in the queue of one key. */
export interface MutexPlace extends Link<MutexPlace> {
  readonly key: string
  /** It exists for as long as the key has callers. */
  readonly queue: Chain<MutexPlace>
  /** Called when the place has become the first of its queue. */
  readonly onFirst: () => void
}

export interface MutexTicket {
  readonly places: readonly MutexPlace[]
  /** Resolves when all earlier callers with one of the keys have left. Undefined if there are none. */
  readonly ready: Promise<unknown> | undefined
  /** Unlocks the keys. It may be called again, and before `ready` resolves, to give up waiting. */
  leave(): void
}

export class KeyedMutex {
  private readonly queues = new Map<string, Chain<MutexPlace>>()

  /** Returns the number of callers in the longest queue of these keys. */
  longestQueue(keys: readonly string[]): number {
    return keys.reduce((most, key) => Math.max(most, this.queues.get(key)?.size ?? 0), 0)
  }

  join(keys: readonly string[]): MutexTicket {
    let blocked = 0
    let start = () => {}
    const onFirst = (): void => {
      if (--blocked === 0) start()
    }
    const places = [...new Set(keys)].map((key) => {
      const queue = this.queues.getOrInsertComputed(key, () => new Chain<MutexPlace>())
      const place: MutexPlace = { key, queue, onFirst, previous: undefined, next: undefined }
      if (queue.size > 0) blocked++
      queue.push(place)
      return place
    })
    const wait = (resolve: (value: undefined) => void): void => {
      start = () => resolve(undefined)
    }
    const leave = (): void => {
      for (const place of places) this.remove(place)
    }
    return { places, ready: blocked > 0 ? new Promise(wait) : undefined, leave }
  }

  private remove(place: MutexPlace): void {
    const { key, queue } = place
    if (!queue.has(place)) return
    const wasFirst = queue.first === place
    queue.remove(place)
    if (queue.first === undefined) this.queues.delete(key)
    else if (wasFirst) queue.first.onFirst()
  }
}
