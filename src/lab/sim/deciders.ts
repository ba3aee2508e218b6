// The decider table as one simulated thread sees it. With real threads, the others keep running between any
// two accesses to shared memory, whereas a simulated turn is atomic. To model that, each access here may be
// interrupted: another node may take the ownership word, or this thread may stall while the others continue,
// and may even die while it is stalled.

import { type DeciderWord, deciderWord, timestampIn } from '../../actors/deciders.js'
import type { Millis, NodeId, Partition } from '../../base/units.js'
import { DeciderTable } from '../../runtime/shared/decider-table.js'

/** An interruption of an access: another node takes the ownership word, or the thread stalls for `ms`. */
export type Interruption =
  | { readonly kind: 'word-taken'; readonly by: NodeId }
  | { readonly kind: 'thread-stalled'; readonly ms: Millis }

export class InterruptedDeciders extends DeciderTable {
  constructor(
    memory: SharedArrayBuffer,
    private readonly draw: () => Interruption | undefined,
    private readonly stall: (ms: Millis) => void,
  ) {
    super(memory)
  }

  override read(partition: Partition): DeciderWord {
    this.interrupt(partition)
    return super.read(partition)
  }

  override replace(partition: Partition, seen: DeciderWord, next: DeciderWord): boolean {
    this.interrupt(partition)
    const isReplaced = super.replace(partition, seen, next)
    this.interrupt(partition)
    return isReplaced
  }

  private interrupt(partition: Partition): void {
    const what = this.draw()
    if (what === undefined) return
    if (what.kind === 'thread-stalled') return this.stall(what.ms)
    const word = super.read(partition)
    super.replace(partition, word, deciderWord(timestampIn(word) + 1, what.by))
  }
}
