// Generates job ids. Each thread reserves them in blocks of growing size.
//
// Invariant: a generated id is only a proposal. The counter may be behind the jobs, for example after a
// restore, so the caller must insert conditionally and ask again if the id is taken.

import { keyOf } from './records.js'
import type { JobStore } from './store.js'

const blockMax = 1_000

export class JobIds {
  private readonly key: string
  private next = 1
  private last = 0
  private block = 1
  private reserving: Promise<void> | undefined

  constructor(
    private readonly store: JobStore,
    queue: string,
  ) {
    this.key = keyOf('id', queue)
  }

  async take(): Promise<string> {
    while (this.next > this.last) {
      this.reserving ??= this.reserve().finally(() => {
        this.reserving = undefined
      })
      await this.reserving
    }
    return String(this.next++)
  }

  /** Replaces an id that is taken, and skips the rest of its block, which is probably taken too. */
  takeInsteadOf(id: string): Promise<string> {
    if (Number(id) > this.last - this.block) this.next = this.last + 1
    return this.take()
  }

  /** Restarts at 1. */
  async reset(): Promise<void> {
    await this.store.remove(this.key)
    this.next = this.last + 1
  }

  private async reserve(): Promise<void> {
    const block = Math.min(this.block * 10, blockMax)
    const counter = await this.store.change<{ readonly last: number }>(this.key, (value) => ({
      last: (value?.last ?? 0) + block,
    }))
    this.block = block
    this.last = counter?.last ?? 0
    this.next = this.last - block + 1
  }
}
