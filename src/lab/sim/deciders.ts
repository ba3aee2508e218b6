// The decider table as one simulated thread sees it. With real threads, the others keep running between any
// two accesses to shared memory, whereas a simulated turn is atomic. To model that, each access here may be
// interrupted: another node may take the ownership word, or this thread may stall while the others continue,
// and may even die while it is stalled.

import type { Deciders, DeciderWord, SettledTerm } from '../../actors/deciders.js'
import { deciderWord, timestampIn } from '../../actors/deciders.js'
import type { Key, Millis, NodeId, Partition } from '../../base/units.js'
import type { BucketQuorums } from '../../core/quorum/transition.js'
import type { Timestamp } from '../../core/versions/object.js'

/** An interruption of an access: another node takes the ownership word, or the thread stalls for `ms`. */
export type Interruption =
  | { readonly kind: 'word-taken'; readonly by: NodeId }
  | { readonly kind: 'thread-stalled'; readonly ms: Millis }

export class InterruptedDeciders implements Deciders {
  constructor(
    private readonly table: Deciders,
    private readonly draw: () => Interruption | undefined,
    private readonly stall: (ms: Millis) => void,
  ) {}

  read(partition: Partition): DeciderWord {
    this.interrupt(partition)
    return this.table.read(partition)
  }

  replace(partition: Partition, seen: DeciderWord, next: DeciderWord): boolean {
    this.interrupt(partition)
    const isReplaced = this.table.replace(partition, seen, next)
    this.interrupt(partition)
    return isReplaced
  }

  get changed(): Deciders['changed'] {
    return this.table.changed
  }

  quorumsOf(key: Key): BucketQuorums | undefined {
    return this.table.quorumsOf(key)
  }

  publishEnded(partition: Partition, word: DeciderWord): void {
    this.table.publishEnded(partition, word)
  }

  hasEndedAt(partition: Partition, word: DeciderWord): boolean {
    return this.table.hasEndedAt(partition, word)
  }

  publishTerm(partition: Partition, since: Timestamp, strayUntil: Millis): void {
    this.table.publishTerm(partition, since, strayUntil)
  }

  publishSettled(partition: Partition, word: DeciderWord): void {
    this.table.publishSettled(partition, word)
  }

  settledAt(partition: Partition, word: DeciderWord): SettledTerm | undefined {
    return this.table.settledAt(partition, word)
  }

  private interrupt(partition: Partition): void {
    const what = this.draw()
    if (what === undefined) return
    if (what.kind === 'thread-stalled') return this.stall(what.ms)
    const word = this.table.read(partition)
    this.table.replace(partition, word, deciderWord(timestampIn(word) + 1, what.by))
  }
}
