// Lets the callers in one thread take turns on sets of keys, first come, first served. A caller joins the
// queues of all its keys in one step, so callers cannot deadlock.

export interface MutexTurn {
  /** Resolves when all earlier callers with one of the keys have left. Undefined if there are none. */
  readonly ready: Promise<unknown> | undefined
  /** Ends the turn. It may be called before `ready` resolves, to give up waiting. */
  leave(): void
}

export class KeyedMutex {
  /** For each key, resolves when its last caller and all earlier ones have left. */
  private readonly tails = new Map<string, Promise<unknown>>()

  join(keys: readonly string[]): MutexTurn {
    const { tails } = this
    const ahead = keys.flatMap((key) => tails.get(key) ?? [])
    const ready = ahead.length === 0 ? undefined : Promise.all(ahead).then(() => {})
    let leave = () => {}
    const left = new Promise<void>((resolve) => {
      leave = resolve
    })
    const tail = ready?.then(() => left) ?? left
    for (const key of keys) tails.set(key, tail)
    void tail.then(() => {
      for (const key of keys) if (tails.get(key) === tail) tails.delete(key)
    })
    return { ready, leave }
  }
}
