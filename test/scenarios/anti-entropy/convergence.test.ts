// Threads die, but no link fails and no message is lost or delayed. Once all nodes are up again and all hints
// are delivered, every primary must have every acknowledged write. The check inspects the replicas directly,
// because read repair would hide a missing write.

import { expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import { copyAt, hasNoHints, preference, settle, startWorld } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

it.each([3, 5])(
  'with %s nodes, every primary gets every acknowledged write although threads die one at a time',
  (nodes) => {
    const bad: string[] = []
    for (const seed of seeds(1, 60)) {
      const world = startWorld({ seed, nodes })
      const random = seededRandom(seed, 77)
      const written: { key: string; value: string; request: ReturnType<typeof world.client.put> }[] = []
      for (let i = 0; i < 60; i++) {
        const key = `k${i}`
        written.push({ key, value: `v${i}`, request: world.client.put(key, `v${i}`, { w: 2, dw: 1 }) })
        if (random() < 0.1) {
          world.pass(random() * 0.3)
          const node = 1 + Math.floor(random() * nodes)
          if (world.nodes.get(node)?.dispatcher !== undefined) world.kill(node)
          world.pass(100)
        } else world.pass(random() * 0.2)
      }
      world.pass(20_000)
      settle(world, 20_000)
      expect([...world.nodes.values()].every(hasNoHints)).toBe(true)
      for (const { key, value, request } of written) {
        if (request.response?.type !== 'put-answered') continue
        for (const node of preference(world, key).slice(0, 3)) {
          if (!textsOf(copyAt(world, node, key)).includes(value))
            bad.push(`seed ${seed}: ${key} not at ${node}`)
        }
      }
    }
    expect(bad).toEqual([])
  },
)
