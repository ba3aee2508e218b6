// Lets the callers in one thread lock sets of keys, first come, first served. A caller joins the
// queues of all its keys in one step, so callers cannot deadlock.

export interface MutexTicket<Caller> {
  /** The last earlier caller for each key that has one. */
  readonly ahead: readonly Caller[]
  /** Resolves when all earlier callers with one of the keys have left. Undefined if there are none. */
  readonly ready: Promise<unknown> | undefined
  /** Unlocks the keys. It may be called before `ready` resolves, to give up waiting. */
  leave(): void
}

export class KeyedMutex<Caller = never> {
  /** Each key's last caller. `left` resolves when it and all earlier ones have left. */
  private readonly tails = new Map<
    string,
    { readonly caller: Caller | undefined; readonly left: Promise<unknown> }
  >()

  join(keys: readonly string[], caller?: Caller): MutexTicket<Caller> {
    const { tails } = this
    const ahead = keys.flatMap((key) => tails.get(key) ?? [])
    let isWaiting = ahead.length > 0
    const ready = isWaiting
      ? Promise.all(ahead.map(({ left }) => left)).then(() => {
          isWaiting = false
        })
      : undefined
    let resolve = () => {}
    const left = new Promise<void>((given) => {
      resolve = given
    })
    const tail = { caller, left }
    for (const key of keys) tails.set(key, tail)
    const release = () => {
      for (const key of keys) if (tails.get(key) === tail) tails.delete(key)
      resolve()
    }
    return {
      ahead: ahead.flatMap((each) => each.caller ?? []),
      ready,
      leave: () => (isWaiting ? void ready?.then(release) : release()),
    }
  }
}
