// Faults that wait for an event instead of a time. The dangerous moments of a protocol, such as the one right
// after an acknowledgement, are so short that a fault at a random time almost never hits one.
//
// Invariant: a triggered fault starts at most once, right after the first matching event from its time on.

import { randomBelow, seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { type FaultKind, faultsByTrigger, type SimFault, type Trigger } from './faults.js'
import type { SimNode } from './node.js'
import type { Observer } from './observer.js'

/** The first index of a triggered fault, which comes after those of the timed faults and the clears. */
const firstIndex = 2_000
const countMax = 8
/** As `PlanOptions.faults`, these indexes omit all other faults. */
export const triggeredIndexes: ReadonlySet<number> = new Set(
  Array.from({ length: countMax }, (_, at) => firstIndex + at),
)
const durationMsMax: Millis = 2_000

/**
 * Draws the triggered faults of a plan from their own random stream. They use only the given kinds, so the
 * run stays within its budget.
 */
export function drawTriggered(
  { seed, nodes }: { readonly seed: number; readonly nodes: number },
  kinds: readonly FaultKind[],
  bursts: readonly Millis[],
): SimFault[] {
  const random = seededRandom(seed, 11)
  const choices = (Object.keys(faultsByTrigger) as Trigger[]).flatMap((on) =>
    faultsByTrigger[on].filter((kind) => kinds.includes(kind)).map((kind) => ({ on, kind })),
  )
  const count = choices.length === 0 ? 0 : randomBelow(random, countMax + 1)
  return Array.from({ length: count }, (_, at) => ({
    ...(choices[randomBelow(random, choices.length)] as (typeof choices)[number]),
    index: firstIndex + at,
    at: (bursts[randomBelow(random, bursts.length)] as Millis) + random() * random() * 100,
    node: 1 + randomBelow(random, nodes),
    other: randomBelow(random, nodes + 1),
    ms: random() * durationMsMax,
    amount: random(),
  }))
}

export class Triggers implements Observer {
  private readonly armed: SimFault[] = []

  constructor(private readonly start: (fault: SimFault) => void) {}

  arm(fault: SimFault): void {
    this.armed.push(fault)
  }

  sent({ message, from, to }: Envelope): void {
    if (message.type !== 'replicate') return
    this.fire(from.kind === 'hinted-handoff' ? 'hint-sent' : 'copy-sent', to.node)
    if (from.kind === 'vnode') this.fire('version-sent', from.node)
  }

  arrived({ message, from, to }: Envelope): void {
    if (message.type === 'put-answered' && to.kind === 'client') this.fire('write-acknowledged')
    else if (message.type === 'replicated') this.fire('copy-acknowledged', from.node)
    else if (message.type === 'taken-over') this.fire('taken-over', to.node)
  }

  started({ node }: SimNode): void {
    this.fire('node-started', node)
  }

  private fire(trigger: Trigger, node?: NodeId): void {
    const fault = this.armed.find(({ on }) => on === trigger)
    if (fault === undefined) return
    this.armed.splice(this.armed.indexOf(fault), 1)
    this.start({ ...fault, node: node ?? fault.node })
  }
}
