// Checks the order of last-write-wins writes across gateways. A writer makes each write through another
// gateway, at the instant at which the previous one is acknowledged, so that both often fall into the same
// millisecond. Meanwhile nodes pause, and the wall clock moves backwards. A run adds this phase after the
// cluster has recovered from its other faults, so no data loss can excuse a missing write.
//
// Invariant: of several acknowledged writes that follow one another, the last one stays.

import { type Random, randomBelow, seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import { supervisorThread } from '../../core/protocol/address.js'
import type { ClientMessage } from '../../core/protocol/envelope.js'
import { majorityOf } from '../../core/quorum/transition.js'
import type { Fail } from './check-name.js'
import { keyIn, type SimRequest, simBucket, textsOf } from './client.js'
import type { World } from './world.js'

const rounds = 12
const conflicts = 'last-write-wins'
/** These pauses make an attempt late, get it hedged, and get its coordinator replaced. */
const pausesMs: readonly Millis[] = [22, 60, 450]
/** The time after a pause in which the nodes are seen as healthy again, and late attempts end. */
const settleMs: Millis = 150
const clockStepMsMax: Millis = 600

export function checkWriteOrder(world: World, fail: Fail): void {
  const random = seededRandom(world.seed, 17)
  for (let round = 0; round < rounds; round++) {
    const key = keyIn(world.generations.of(simBucket), `l.ordered${round}`)
    const last = writeInTurn(world, key, random)
    if (last === undefined) continue
    const read = responseTo(
      world,
      world.client.get(key, { conflicts, r: world.replicaCount, pr: world.replicaCount }),
    )
    if (read?.type !== 'get-answered') continue
    const found = textsOf(read.object).join()
    if (found !== last) fail('an acknowledged write is lost', `${key} is "${found}" instead of "${last}"`)
  }
}

/** Writes the key several times. Returns the last value, or undefined if a write has failed. */
function writeInTurn(world: World, key: string, random: Random): string | undefined {
  const { nodes } = world.ring
  const gateways = [supervisorThread, ...nodes]
  const firstGateway = randomBelow(random, gateways.length)
  const w = majorityOf(world.replicaCount).w
  const count = 2 + randomBelow(random, 3)
  const pausedAt = count - 1 - randomBelow(random, 2)
  const pauseMs = pausesMs[randomBelow(random, pausesMs.length)] as Millis
  let hasFailed = false
  for (let at = 0; at < count; at++) {
    const via = gateways[(firstGateway + at) % gateways.length] as NodeId
    const coordinator = nodes[randomBelow(random, nodes.length)] as NodeId
    if (at === pausedAt) {
      if (random() < 0.3) world.wallOffset -= random() * clockStepMsMax
      for (const node of random() < 0.5 ? nodes : [coordinator]) if (node !== via) world.pause(node, pauseMs)
    }
    const put = world.client.put(key, `v${at}`, { conflicts, w, pw: w, via, coordinator })
    if (responseTo(world, put)?.type !== 'put-answered') hasFailed = true
  }
  world.pass(pauseMs + settleMs)
  return hasFailed ? undefined : `v${count - 1}`
}

function responseTo(world: World, request: SimRequest): ClientMessage | undefined {
  world.runUntil(() => request.response !== undefined, request.deadline - world.now())
  return request.response
}
