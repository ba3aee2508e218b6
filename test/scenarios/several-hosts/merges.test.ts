// An object from another host is merged with the stored one, and then reaches all replicas like a put. This
// holds whichever node coordinates, however often the merge is repeated, and whichever nodes are down.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import {
  drainHints,
  fetchFrom,
  keyLedBy,
  mustGet,
  mustPut,
  preference,
  sendAway,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { encodedFor, merge, replicateKey } from './replicate-key.js'

const latest = { conflicts: 'last-write-wins' } as const
const hour = 3_600_000

function twoHosts(seed: number) {
  return [startWorld({ seed, nodes: 4 }), startWorld({ seed: seed + 1_000, nodes: 4 })] as const
}

function objectOf(world: ReturnType<typeof startWorld>, key: string, options = {}): StoredObject {
  return mustGet(world, key, options).object as StoredObject
}

describe('an object from another host', () => {
  it('becomes a sibling of the local values, and the next put with a context replaces it on both hosts', () => {
    const [here, there] = twoHosts(1)
    mustPut(here, 'a', 'here')
    mustPut(there, 'a', 'there')
    replicateKey(there, here, 'a')
    settle(here)
    expect(valuesAtEach(here, 'a')).toEqual(Array(3).fill(['here', 'there']))
    const { clock, siblings } = objectOf(here, 'a')
    const stamp = Math.max(...siblings.map((each) => each.stamp))
    mustPut(here, 'a', 'both', { context: { clock, stamp } })
    replicateKey(here, there, 'a')
    expect([values(here, 'a'), values(there, 'a')]).toEqual([['both'], ['both']])
  })

  it('can be merged again after it was replaced, and the replicas stay byte-identical', () => {
    const [here, there] = twoHosts(2)
    mustPut(there, 'a', 'first')
    const first = objectOf(there, 'a')
    replicateKey(there, here, 'a')
    const { clock, siblings } = first
    mustPut(here, 'a', 'second', { context: { clock, stamp: siblings[0]?.stamp ?? 0 }, w: 3 })
    const bytes = () =>
      preference(here, 'a')
        .slice(0, 3)
        .map((node) => fetchFrom(here, node, 'a'))
        .map((response) =>
          response.type === 'fetched' ? Buffer.from(response.object ?? []).toString('hex') : '',
        )
    const before = bytes()
    expect(new Set(before).size).toBe(1)
    for (let times = 0; times < 3; times++) {
      for (const coordinator of preference(here, 'a').slice(0, 3))
        expect(merge(here, 'a', first, { coordinator, w: 3, dw: 2 })).toMatchObject({ type: 'put-answered' })
    }
    settle(here)
    expect(bytes()).toEqual(before)
  })

  it('reaches a replica that was down through a hint', () => {
    const [here, there] = twoHosts(3)
    mustPut(there, 'a', 'there')
    const [first] = preference(here, 'a') as [NodeId]
    sendAway(here, [first])
    replicateKey(there, here, 'a', { w: 3 })
    here.start()
    drainHints(here)
    expect(valuesAtEach(here, 'a')).toEqual([['there'], ['there'], ['there']])
  })

  it('is merged by another coordinator when the first is unresponsive', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const [here, there] = twoHosts(seed)
      const key = keyLedBy(here, 1)
      mustPut(there, key, 'there')
      const object = objectOf(there, key)
      for (const other of [0, 2, 3, 4]) {
        here.network.clog(other, 1, 1_500)
        here.network.clog(1, other, 1_500)
      }
      const begun = here.now()
      expect(merge(here, key, object, { coordinator: 1 }), `seed ${seed}`).toMatchObject({
        type: 'put-answered',
      })
      expect(here.now() - begun).toBeLessThan(1_000)
      here.pass(3_000)
      settle(here)
      expect(valuesAtEach(here, key)).toEqual([['there'], ['there'], ['there']])
    }
  })

  it('is refused if it is corrupt, belongs to another key, or is too large for a node', () => {
    const [here, there] = twoHosts(4)
    mustPut(there, 'a', 'v')
    const object = objectOf(there, 'a')
    const bytes = Buffer.from(encodedFor(here, 'a', object))
    bytes[bytes.length - 6] = (bytes[bytes.length - 6] as number) ^ 1
    const refusals = [bytes, encodedFor(here, 'b', object)].map((value) => {
      const request = here.client.put('a', value, { change: 'merge' })
      here.runUntil(() => request.response !== undefined)
      return request.response
    })
    expect(refusals).toEqual(
      Array(2).fill(expect.objectContaining({ type: 'put-failed', code: 'value-invalid' })),
    )
    const [sibling] = object.siblings
    const large = { ...object, siblings: [{ ...sibling, value: Buffer.alloc(900_000) }] } as StoredObject
    expect(merge(here, 'a', large)).toMatchObject({ type: 'put-failed', code: 'value-too-large' })
    expect(values(here, 'a')).toEqual([])
  })
})

describe('with last-write-wins', () => {
  it('the later of two writes wins on both hosts', () => {
    const [here, there] = twoHosts(5)
    mustPut(here, 'a', 'earlier', latest)
    there.pass(1_000)
    mustPut(there, 'a', 'later', latest)
    replicateKey(here, there, 'a', latest)
    replicateKey(there, here, 'a', latest)
    expect([values(here, 'a', latest), values(there, 'a', latest)]).toEqual([['later'], ['later']])
  })

  it('a write that follows a value from a clock an hour ahead replaces it, through every coordinator', () => {
    const [here, there] = twoHosts(6)
    there.wallOffset = hour
    mustPut(there, 'a', 'ahead', latest)
    replicateKey(there, here, 'a', { ...latest, w: 3 })
    for (const coordinator of preference(here, 'a').slice(0, 3)) {
      mustPut(here, 'a', `by ${coordinator}`, { ...latest, coordinator })
      expect(values(here, 'a', latest)).toEqual([`by ${coordinator}`])
    }
    replicateKey(here, there, 'a', latest)
    expect(values(there, 'a', latest)).toEqual(values(here, 'a', latest))
  })

  it('on one host only, the latest write determines how conflicts are resolved', () => {
    const [here, there] = twoHosts(7)
    mustPut(here, 'a', 'one')
    mustPut(here, 'a', 'two')
    there.pass(1_000)
    mustPut(there, 'a', 'last', latest)
    replicateKey(there, here, 'a')
    settle(here)
    expect(valuesAtEach(here, 'a')).toEqual([['last'], ['last'], ['last']])
  })
})
