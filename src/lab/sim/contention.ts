// Checks the replies of counters and sets outside exact buckets. Clients contend for one counter and for the
// members of one set while nodes pause in the middle of their turns. The guarantee does not hold while nodes
// die, so a run adds this phase after the cluster has recovered from its other faults.
//
// Invariant: no two increments return the same number, and no two clients are told that they added the same
// member. A request may fail instead.

import { randomBelow, seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import { decodeResult, encodeOperation, type Operation, operation } from '../../core/crdt/operation.js'
import { majorityOf } from '../../core/quorum/transition.js'
import type { Checks } from './checks.js'
import { keyIn, simBucket } from './client.js'
import type { World } from './world.js'

const spanMs: Millis = 4_000
const timeoutMs: Millis = 5_000
const requestsPerKey = 30
/** Clients contend for each member for this long, which spans a change of decider. */
const memberMs: Millis = 700
/** The probability that a node pauses when it accesses the decider table. */
const pauseProbability = 0.03
const pauseMsMin: Millis = 300
const pauseMsMax: Millis = 1_800

export function checkRepliesUnderPauses(world: World, checks: Checks): void {
  const random = seededRandom(world.seed, 13)
  const endsAt = world.now() + spanMs
  world.interrupts = () =>
    world.now() < endsAt && random() < pauseProbability
      ? { kind: 'thread-stalled', ms: pauseMsMin + random() * (pauseMsMax - pauseMsMin) }
      : undefined
  const conflicts = random() < 0.5 ? 'siblings' : 'last-write-wins'
  const w = majorityOf(world.replicaCount).w
  const send = (name: string, wanted: Operation, replied: (count: bigint) => void) => {
    const { nodes } = world.ring
    const via = random() < 0.2 ? (nodes[randomBelow(random, nodes.length)] as NodeId) : 0
    const key = keyIn(world.generations.of(simBucket), name)
    const options = { change: 'operation', conflicts, w, dw: 1, via, timeoutMs } as const
    world.client.put(key, encodeOperation(wanted), options).onResponse = (response) => {
      if (response.type === 'put-answered' && response.result) replied(decodeResult(response.result).count)
    }
  }
  const numbers = new Set<bigint>()
  const increment = () =>
    send('t.numbers', operation('add', [], { amount: 1n }), (number) => {
      if (numbers.has(number)) checks.fail('a count is wrong', `two increments both returned ${number}`)
      numbers.add(number)
    })
  const members = new Set<string>()
  const addMember = () => {
    const member = `m${Math.floor(world.now() / memberMs)}`
    send('t.members', operation('add-members', [Buffer.from(member)]), (added) => {
      if (added === 0n) return
      if (members.has(member)) checks.fail('two have won', `two clients both added the member ${member}`)
      members.add(member)
    })
  }
  for (let count = 0; count < requestsPerKey; count++)
    for (const request of [increment, addMember]) world.schedule(random() * spanMs, request)
  world.pass(spanMs + timeoutMs)
}
