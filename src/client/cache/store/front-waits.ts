// Waits for a node of the cache front (runtime/front/): for room in its share of the logs, or for its
// response to a message. A node that ignores the requests to drain for `stuckMs` is stuck, and is not
// awaited.
//
// Invariant: a write that waits for room has sent nothing, so giving it up leaves nothing that could land
// later.

import { limits } from '../../../base/limits.js'
import { sleep } from '../../../base/retry.js'
import type { Millis, NodeId } from '../../../base/units.js'
import type { FrontClient, FrontWrite } from '../../../runtime/front/client.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import { within } from '../../../runtime/threads/within.js'
import { pace } from '../../requests/pace.js'
import { tooManyRequests } from '../../requests/refusals.js'
import { pauses, startTicks, stopTicks } from '../../requests/ticker.js'
import { tickMs } from '../../requests/window/pause-clock.js'

export const stuckMs: Millis = 1_000
const pollMs: Millis = 1
/** If a node drains for this long without making room, stuck nodes or other threads have all the logs. */
const starvedMs: Millis = 2 * stuckMs

export type RoomWait = Exclude<FrontWrite, 'full'> | 'stuck' | 'late'

export interface WaitingWrite {
  write(): FrontWrite
  isLate(): boolean
}

interface Waiter extends WaitingWrite {
  resolve(result: RoomWait | Promise<RoomWait>): void
}

/** Measures how long a node has been silent during one wait, without the pauses of this thread. */
class NodeWatch {
  private progress: number
  private silentSince: Millis
  private readonly keepClockRunning = (): void => {}

  constructor(
    private readonly front: FrontClient,
    private readonly node: NodeId,
  ) {
    startTicks(this.keepClockRunning)
    this.silentSince = pauses.runningTime(now())
    this.progress = front.progressOf(node)
    front.requestDrain(node)
  }

  isStuck(): boolean {
    const { front, node } = this
    const [at, progress] = [pauses.runningTime(now()), front.progressOf(node)]
    if (progress !== this.progress) this.silentSince = at
    this.progress = progress
    if (at - this.silentSince >= stuckMs) front.markStuck(node, progress)
    front.requestDrain(node)
    return front.isStuck(node)
  }

  end(): void {
    stopTicks(this.keepClockRunning)
  }
}

/** Resolves like `sent`, or to undefined once the node is stuck. The write may then still arrive later. */
export async function unlessStuck(
  front: FrontClient,
  node: NodeId,
  sent: Promise<boolean>,
): Promise<boolean | undefined> {
  const watch = new NodeWatch(front, node)
  try {
    for (;;) {
      const result = await within(sent, { ms: tickMs })
      if (result !== undefined) return result
      // After a change of holder, the write waits for the new nodes.
      if (front.isReadOnly) return sent
      if (watch.isStuck()) return undefined
    }
  } finally {
    watch.end()
  }
}

/** This thread's writes that wait for each node, oldest first. */
const queues = new WeakMap<FrontClient, Map<NodeId, Set<Waiter>>>()

/** Repeats a write for which the front had no room. */
export async function whenRoom(front: FrontClient, node: NodeId, write: WaitingWrite): Promise<RoomWait> {
  if (front.isStuck(node)) return 'stuck'
  const byNode = queues.getOrInsertComputed(front, () => new Map<NodeId, Set<Waiter>>())
  const queue = byNode.getOrInsertComputed(node, () => new Set<Waiter>())
  if (queue.size >= limits.requestsInFlightMax) throw tooManyRequests(queue.size)
  return new Promise((resolve) => {
    queue.add({ ...write, resolve })
    if (queue.size === 1) void serve(front, node, queue)
  })
}

/** Polls until the queue is empty, because a node wakes no thread when it has drained. */
async function serve(front: FrontClient, node: NodeId, queue: Set<Waiter>): Promise<void> {
  const watch = new NodeWatch(front, node)
  for (let servedAt = pauses.runningTime(now()), isFull = true; queue.size > 0;) {
    await (isFull ? sleep(threadClock, pollMs) : pace.nextTurn())
    const isStuck = watch.isStuck() && !front.isReadOnly
    const runningAt = pauses.runningTime(now())
    const isBypassed = front.isReadOnly || runningAt - servedAt >= starvedMs
    const ifFull = isStuck ? 'stuck' : isBypassed ? 'declined' : undefined
    isFull = false
    for (const waiter of queue) {
      const result = attempt(waiter, ifFull)
      isFull = result === undefined
      if (result === undefined) break
      if (result === 'stored') servedAt = runningAt
      queue.delete(waiter)
      waiter.resolve(result)
      if (pace.isSpent()) break
    }
  }
  watch.end()
}

/** Returns undefined if the write must go on waiting. */
function attempt(waiter: Waiter, ifFull: RoomWait | undefined): RoomWait | Promise<never> | undefined {
  try {
    const result = waiter.write()
    return result === 'full' ? (ifFull ?? (waiter.isLate() ? 'late' : undefined)) : result
  } catch (error) {
    return Promise.reject(error)
  }
}
