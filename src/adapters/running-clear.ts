// Lets an adapter's calls overtake a clear that deletes its keys one by one, which can take many seconds. A
// call deletes its own keys on the clear's behalf, and the clear then skips them.
//
// Invariant: a call that was made after the clear sees no cleared value, and the clear does not delete the
// value that such a call has written.

import type { Bucket } from '../client/api/api.js'
import { type ClearOptions, onKeyByKey } from '../client/bucket/clear-options.js'

export type ClearedBucket = Pick<Bucket<unknown>, 'clear' | 'deleteMany'>

export class RunningClear {
  private allowOvertaking: () => void = () => {}
  /** Resolves when the clear has begun to delete key by key, or has settled. */
  readonly canBeOvertaken = new Promise<void>((resolve) => {
    this.allowOvertaking = resolve
  })
  private isDeleting = false
  /** The deletes that calls have made on the clear's behalf, by key. A failed delete is removed. */
  private readonly earlyDeletes = new Map<string, Promise<unknown>>()

  constructor(
    private readonly bucket: ClearedBucket,
    readonly prefix: string,
  ) {}

  async run(): Promise<number> {
    const options: ClearOptions = {
      prefix: this.prefix,
      [onKeyByKey]: (remove) => {
        this.isDeleting = true
        this.allowOvertaking()
        // After a failed early delete, the key is the clear's task again.
        const removeOnce = (key: Uint8Array): Promise<unknown> =>
          this.earlyDeletes.get(Buffer.from(key).toString())?.catch(() => removeOnce(key)) ?? remove(key)
        return removeOnce
      },
    }
    try {
      return await this.bucket.clear(options)
    } finally {
      this.isDeleting = false
      this.allowOvertaking()
      await Promise.allSettled(this.earlyDeletes.values())
    }
  }

  /** Resolves when the clear is done with these keys. Call it only once the clear `canBeOvertaken`. */
  overtake(keys: readonly string[]): Promise<unknown> {
    const { earlyDeletes } = this
    const due = [...new Set(keys)].filter((key) => !earlyDeletes.has(key))
    const begun = keys.filter((key) => earlyDeletes.has(key))
    if (this.isDeleting && due.length > 0) {
      const deleted = this.bucket.deleteMany(due).then(
        () => {},
        (error: unknown) => {
          for (const key of due) earlyDeletes.delete(key)
          throw error
        },
      )
      for (const key of due) earlyDeletes.set(key, deleted)
    }
    // Another call's delete may fail because of a key that this call does not use.
    const others = Promise.all(new Set(begun.map((key) => earlyDeletes.get(key))))
    return Promise.all([others.catch(() => this.overtake(begun)), earlyDeletes.get(due[0] as string)])
  }
}
