// A prefetch is only an optimization. It changes no byte of memory, tolerates absent keys, and skips no
// message when a turn has more messages than it can prefetch.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { singleAddress, vnodeAddress } from '../../dist/core/protocol/address.js'
import { createRing, hashOf, partitionOf } from '../../dist/core/ring/ring.js'
import { withMode } from '../../dist/core/versions/mode.js'
import { encodeObject } from '../../dist/core/versions/object-codec.js'
import { Trees } from '../../dist/runtime/commit/trees.js'
import { NodeDispatcher } from '../../dist/runtime/node-dispatcher.js'
import { createObjectBuffer } from '../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../dist/storage/buffer/object-buffer.js'
import { handDriven, key } from './hand-driven.js'

const hashes = fc.array(fc.integer({ min: 0, max: 0xffff_ffff }), { minLength: 1, maxLength: 128 })

test('a prefetch leaves memory and the hash trees unchanged', () => {
  fc.assert(
    fc.property(hashes, hashes, (there, looked) => {
      const shared = createObjectBuffer(64 * 1024)
      const memory = new ObjectBuffer(shared)
      const trees = new Trees(16)
      for (const hash of there) {
        const value = Buffer.alloc(40, hash & 0xff)
        memory.put(key(`k${hash}`), hash, value, 'flushed')
        trees.update(hash, undefined, value, 1)
      }
      const bytes = Buffer.from(Buffer.from(shared))
      const sums = [...trees.storedTrees()].map(([slot, tree]) => [slot, tree.toWords()])
      const all = Uint32Array.from([...looked, ...there]).slice(0, 128)
      memory.prefetch(all, all.length)
      trees.touch(all, all.length)
      expect(Buffer.compare(Buffer.from(shared), bytes)).toBe(0)
      expect([...trees.storedTrees()].map(([slot, tree]) => [slot, tree.toWords()])).toEqual(sums)
    }),
    { numRuns: 50 },
  )
})

test('a burst of a thousand replications and fetches is handled completely and in order', () => {
  const driven = handDriven({ complete: true })
  const host = new NodeDispatcher(driven.ports)
  const self = singleAddress('host', 1)
  const ring = createRing({ epoch: 1, partitions: 4, copies: 1, nodes: [1], hash: 'halfsip', seed: [1, 2] })
  host.receive({ to: self, from: self, request: 0, deadline: 0, message: { type: 'ring-changed', ring } })
  host.step()
  const requests = Array.from({ length: 1_000 }, (_, at) => at + 1)
  for (const request of requests) {
    const name = key(`k${request}`)
    const hash = hashOf(ring, name)
    const to = vnodeAddress(1, partitionOf(ring, hash))
    const from = singleAddress('gateway', 9)
    const message =
      request % 3 === 0
        ? ({ type: 'fetch', key: name, hash, n: 3 } as const)
        : ({ type: 'replicate', key: name, hash, level: 'memory', object: objectFor(hash) } as const)
    host.receive({ to, from, request, deadline: driven.clock.now + 1_000, message })
  }
  do host.step()
  while (host.hasWork())
  const answers = driven.posted.filter(({ to }) => to.kind === 'gateway')
  expect(answers.map(({ request }) => request)).toEqual(requests)
  const found = new Set(answers.map(({ message }) => message.type))
  expect([...found].sort()).toEqual(['fetched', 'replicated'])
  expect(driven.memory.objects).toBe(667)
})

function objectFor(hash: number): Uint8Array {
  const encoding = withMode(1, 'last-write-wins', true, 1)
  const dot = { actor: 5, counter: 1 }
  const value = Buffer.from('a copy')
  const sibling = { dot, stamp: 1, expires: 0, deleted: false, encoding, value }
  return encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hash)
}
