// Watches the simulated bucket through the client's real coalescer.

import { sweepEveryMs } from '../../../dist/client/watch/bucket-watches.js'
import { ChangeCoalescer } from '../../../dist/client/watch/coalescer.js'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import { readChanges } from '../../../dist/core/protocol/changes-codec.js'
import { keyOf, simBucket } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'

/** Returns the types of each key's events, which grow as the world runs. */
export function watchEvents(world: World): Map<string, string[]> {
  const events = new Map<string, string[]>()
  const coalescer = new ChangeCoalescer(({ key, kind }) =>
    events.set(keyOf(key), [...(events.get(keyOf(key)) ?? []), kind]),
  )
  world.client.onNotice = ({ message }) => {
    if (message.type === 'changes')
      readChanges(
        message.changes,
        (each) => coalescer.add(each, 2, world.now()),
        () => {},
      )
  }
  const sweep = () => {
    coalescer.sweep(world.now())
    world.timeline.schedule(sweepEveryMs, sweep)
  }
  sweep()
  const message = {
    type: 'follow',
    number: 1,
    isWhole: true,
    readsEffects: true,
    watched: [[simBucket, '', 'events']],
    subscribers: [],
  }
  for (const node of world.nodes.keys())
    world.client.sendTo({
      to: singleAddress('host', node),
      from: singleAddress('client', 0),
      request: 0,
      deadline: 0,
      message,
    })
  world.pass(10)
  return events
}
