// A last-write-wins put without a coordinator (Dynamo 6.4): the gateway sends it to all n replicas at once.
// If a replica fails before the response, a coordinator finishes the put. If it fails after the response, a
// hint covers it. A refused put leaves no trace, and an acknowledged put never loses to an earlier write.

import { describe, expect, it } from 'vitest'
import { errorTable } from '../../../dist/base/errors.js'
import { seededRandom } from '../../../dist/base/random.js'
import type { NodeId } from '../../../dist/base/units.js'
import type { PutFailed, PutResponse } from '../../../dist/core/protocol/write.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  answerOf,
  copyAt,
  drainHints,
  expectNoTrace,
  fetchFrom,
  hintsOf,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  preference,
  put,
  separate,
  setNetwork,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { runs, seeds } from '../../support/runs.js'

const latest = { conflicts: 'last-write-wins' } as const

/** Counts the puts that vnodes coordinate from now on. */
function ledPuts(world: World): () => number {
  const hosts = [...world.nodes.values()].map(({ dispatcher: host }) => host)
  const count = () => hosts.reduce((sum, host) => sum + (host?.counters.puts ?? 0), 0)
  const before = count()
  return () => count() - before
}

function outcomeOf(response: PutResponse | PutFailed): string {
  return response.type === 'put-failed' ? errorTable[response.code].outcome : 'ok'
}

/** Fills the object buffers of these nodes with unflushed objects, until the returned function is called. */
function refuseAt(world: World, nodes: readonly NodeId[]): () => void {
  const undo = nodes.map((node) => {
    const { objects } = nodeOf(world, node).dispatcher.engine
    Object.defineProperty(objects, 'overloaded', { value: true, configurable: true })
    return () => Reflect.deleteProperty(objects, 'overloaded')
  })
  return () => {
    for (const each of undo) each()
  }
}

describe("a put to a key's only primary, as a cache sends it", () => {
  const cached = { ...latest, n: 1, w: 1, dw: 0, pw: 1, level: 'memory' } as const
  const start = () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    settle(world)
    return { world, key: keyLedBy(world, 1) }
  }
  const read = (world: World, key: string) => textsOf(mustGet(world, key, { ...latest, n: 1, r: 1 }).object)

  it.each([0, 2_000])('needs no coordinator if the primary responds after %i ms', (delayMs) => {
    const { world, key } = start()
    const led = ledPuts(world)
    world.network.clog(0, 1, delayMs)
    mustPut(world, key, 'v', cached)
    expect(read(world, key)).toEqual(['v'])
    expect(led()).toBe(0)
  })

  it('sends no hint if it times out', () => {
    const { world, key } = start()
    const sent = new Set<string>()
    world.watch = ({ message }) => void sent.add(message.type)
    separate(world, 0, 1)
    expect(put(world, key, 'v', { ...cached, timeoutMs: 20 }).type).toBe('put-failed')
    world.pass(10_000)
    expect(sent).not.toContain('store-hint')
    expect(hintsOf(world)).toEqual({})
  })

  it('fails if the primary refuses it, although other nodes have room', () => {
    const { world, key } = start()
    refuseAt(world, [1])
    expect(put(world, key, 'v', cached).type).toBe('put-failed')
  })
})

describe('the field `existed` of a delete', () => {
  const gone = { ...latest, change: 'delete' } as const

  it('reflects the latest write, even if a stale replica responds first', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    settle(world)
    for (const lagging of [1, 2, 3]) {
      const key = `k${lagging}`
      const other = (lagging % 3) + 1
      const write = (change: 'value' | 'delete') => {
        world.pass(2)
        world.network.clog(other, lagging, 100)
        const written = mustPut(world, key, 'v', { ...latest, change, via: other })
        world.pass(2)
        return written
      }
      mustPut(world, key, 'v', { ...latest, w: 3 })
      expect(write('delete').existed).toBe(true)
      expect(textsOf(copyAt(world, lagging, key))).toEqual(['v'])
      expect(mustPut(world, key, '', { ...gone, via: lagging }).existed).toBe(false)
      world.pass(200)
      write('value')
      expect(textsOf(copyAt(world, lagging, key))).toEqual([])
      expect(mustPut(world, key, '', { ...gone, via: lagging }).existed).toBe(true)
      world.pass(200)
    }
  })

  it('is true for at most one of two racing clients', () => {
    const world = startWorld({ seed: 4, nodes: 3 })
    let told = 0
    for (let round = 0; round < runs(400); round++) {
      mustPut(world, `k${round}`, 'v', { ...latest, w: 3 })
      world.pass(5)
      const racing = [0, 1 + (round % 3)].map((via) => world.client.put(`k${round}`, '', { ...gone, via }))
      const found = racing
        .map((request) => answerOf(world, request))
        .filter((response) => (response as PutResponse).existed)
      expect(found.length).toBeLessThanOrEqual(1)
      told += found.length
    }
    expect(told).toBeGreaterThan(runs(400) / 2)
  })
})

describe('without failures', () => {
  it('no coordinator takes part, all replicas store the same bytes, and the put returns after w acknowledgements', () => {
    const world = startWorld({ seed: 1, nodes: 5 })
    const key = keyLedBy(world, 1)
    const led = ledPuts(world)
    const [, , third] = preference(world, key) as [NodeId, NodeId, NodeId]
    expect(mustPut(world, key, 'v', { ...latest, dw: 1 })).toMatchObject({ durable: 1, existed: false })
    world.network.clog(0, third, 50)
    const begun = world.now()
    expect(mustPut(world, key, 'w', latest).stored).toBe(2)
    expect(world.now() - begun).toBeLessThan(10)
    world.pass(100)
    const copies = preference(world, key)
      .slice(0, 3)
      .map((node) => fetchFrom(world, node, key))
    expect(copies[0]).toMatchObject({ type: 'fetched' })
    for (const copy of copies) expect(copy).toEqual(copies[0])
    expect(valuesAtEach(world, key)).toEqual([['w'], ['w'], ['w']])
    expect(led()).toBe(0)
  })

  it('the response says whether the key existed, and its context is valid for the next put', () => {
    const world = startWorld({ seed: 2, nodes: 3 })
    const led = ledPuts(world)
    const first = mustPut(world, 'k', 'v', { ...latest, w: 3, expires: world.wall() + 1_000 })
    expect(first.existed).toBe(false)
    expect(mustPut(world, 'k', 'w', { ...latest, w: 3, expires: world.wall() + 1_000 }).existed).toBe(true)
    world.pass(2_000)
    const after = mustPut(world, 'k', 'x', { ...latest, w: 3 })
    expect(after.existed).toBe(false)
    world.wallOffset = -3_600_000
    const gone = mustPut(world, 'k', '', {
      ...latest,
      w: 3,
      change: 'delete',
      context: after.context,
      via: 2,
    })
    expect(gone.existed).toBe(true)
    expect(values(world, 'k', latest)).toEqual([])
    expect(mustPut(world, 'k', 'y', { ...latest, w: 3, context: gone.context, via: 3 }).existed).toBe(false)
    expect(values(world, 'k', latest)).toEqual(['y'])
    expect(led()).toBe(0)
  })

  it('a coordinator is used where two write quorums need not overlap', () => {
    const world = startWorld({ seed: 3, nodes: 3 })
    const led = ledPuts(world)
    mustPut(world, 'k', 'v', { ...latest, w: 1 })
    expect(led()).toBe(1)
  })
})

describe('when a replica has a version with a later timestamp', () => {
  it('a coordinator takes over the put, and the newer write wins at all replicas', () => {
    for (const seed of seeds(1, 20)) {
      const world = startWorld({ seed, nodes: 3 })
      const led = ledPuts(world)
      // Only one replica gets the version that is timestamped before the clock moves backwards.
      const [first, second, third] = preference(world, 'k') as [NodeId, NodeId, NodeId]
      const holder = [first, second, third][seed % 3] as NodeId
      for (const node of [1, 2, 3]) if (node !== holder) world.network.cutLink(0, node)
      world.client.put('k', 'ahead', { ...latest, timeoutMs: 50 })
      world.pass(60)
      world.network.healAll()
      // No hint or sync brings that version to the others. The next write uses a gateway that has not issued
      // a timestamp yet.
      world.wallOffset = -3_600_000
      const others = [1, 2, 3].filter((node) => node !== holder)
      const via = others[seed % 2] as NodeId
      mustPut(world, 'k', 'new', { ...latest, w: 3, via })
      expect(led(), `seed ${seed}`).toBe(1)
      settle(world)
      expect(valuesAtEach(world, 'k'), `seed ${seed}`).toEqual([['new'], ['new'], ['new']])
    }
  })

  it('a new write still wins after a restart with the clock moved backwards', () => {
    for (const seed of seeds(1, 20)) {
      const world = startWorld({ seed, nodes: 3 })
      mustPut(world, 'k', 'before', { ...latest, w: 3, dw: 3 })
      world.pass(5_000)
      world.wallOffset = -3_600_000
      world.crashAndRestart('process', 1)
      world.runUntil(() => [...world.nodes.values()].every(({ dispatcher: host }) => host !== undefined))
      settle(world)
      mustPut(world, 'k', 'after', { ...latest, w: 2 })
      settle(world)
      expect(valuesAtEach(world, 'k')).toEqual([['after'], ['after'], ['after']])
    }
  })
})

describe('when replicas do not respond', () => {
  it.each([3, 5])('because one has died, a hint is stored and delivered later (%i nodes)', (nodes) => {
    for (let seed = 1; seed <= 10; seed++) {
      const world = startWorld({ seed, nodes })
      const key = keyLedBy(world, 1)
      const [, , third] = preference(world, key) as [NodeId, NodeId, NodeId]
      const led = ledPuts(world)
      world.network.clog(0, third, 20)
      mustPut(world, key, 'v', { ...latest, w: 2 })
      world.kill(third)
      world.pass(10)
      expect(Object.keys(hintsOf(world)).map((each) => each.split('->')[1])).toEqual([`${third}`])
      world.pass(3_000)
      drainHints(world)
      expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
      expect(led()).toBe(0)
    }
  })

  it.each(['killed', 'cut'] as const)('because two of three are %s, a coordinator uses fallbacks', (how) => {
    const world = startWorld({ seed: 4, nodes: 5 })
    const key = keyLedBy(world, 1)
    const [first, second, third] = preference(world, key) as [NodeId, NodeId, NodeId]
    const led = ledPuts(world)
    for (const node of [second, third]) for (const from of [0, first]) separate(world, from, node)
    const request = world.client.put(key, 'v', { ...latest, w: 2, timeoutMs: 30_000 })
    world.pass(1)
    if (how === 'killed') for (const node of [second, third]) world.kill(node)
    world.runUntil(() => request.response !== undefined)
    expect(request.response).toMatchObject({ type: 'put-answered', existed: false })
    expect(led()).toBe(1)
    world.network.healAll()
    settle(world, 10_000)
    expect(valuesAtEach(world, key)).toEqual([['v'], ['v'], ['v']])
  })

  it('because acknowledgements are lost, the put is indeterminate at its deadline, and the replicas converge', () => {
    const world = startWorld({ seed: 5, nodes: 3 })
    for (const node of [1, 2, 3]) world.network.cutLink(node, 0)
    const response = put(world, 'k', 'v', { ...latest, timeoutMs: 100 })
    expect(response).toMatchObject({
      type: 'put-failed',
      code: 'deadline',
      details: { needed: 2, stored: 0 },
    })
    world.network.healAll()
    settle(world)
    expect(valuesAtEach(world, 'k')).toEqual([['v'], ['v'], ['v']])
  })

  it('the gateway eventually discards a put that has no deadline', () => {
    const world = startWorld({ seed: 6, nodes: 3 })
    const [, , third] = preference(world, 'k') as [NodeId, NodeId, NodeId]
    world.network.cutLink(0, third)
    const message = { ...(world.client.put('k', 'v', latest).message as object) }
    world.runUntil(() => world.client.unanswered === 0)
    const { gateway } = world.dispatcher
    for (const [, pending] of gateway.pending)
      if (pending.type === 'direct-put') Object.assign(pending.envelope, { deadline: 0 })
    expect(gateway.pending.size).toBe(1)
    world.network.healAll()
    world.pass(90_000)
    expect(gateway.pending.size).toBe(0)
    expect(message).toMatchObject({ type: 'put' })
  })
})

describe('when replicas refuse a put', () => {
  it('and none has stored it, the put is refused and leaves no trace', () => {
    const world = startWorld({ seed: 7, nodes: 3 })
    const restore = refuseAt(world, [1, 2, 3])
    expect(outcomeOf(put(world, 'k', 'v', latest))).toBe('refused')
    restore()
    for (const node of [1, 2, 3]) world.jam(node, 50)
    expect(outcomeOf(put(world, 'k', 'v', latest))).toBe('refused')
    world.pass(100)
    expectNoTrace(world, 'k')
  })

  it('but one has stored it and every coordinator fails, the put is indeterminate, not refused', () => {
    const world = startWorld({ seed: 8, nodes: 3 })
    const [first, second, third] = preference(world, 'k') as [NodeId, NodeId, NodeId]
    refuseAt(world, [first, second])
    // The third replica stores the write, but has no room left when it is asked to coordinate.
    world.watch = ({ message, from }) => {
      if (message.type === 'replicated' && from.node === third) refuseAt(world, [third])
    }
    expect(put(world, 'k', 'v', latest)).toMatchObject({ type: 'put-failed', code: 'quorum-lost' })
    expect(textsOf(copyAt(world, third, 'k'))).toEqual(['v'])
  })

  it('because its value is too large or was changed after the call, it leaves no trace', () => {
    const world = startWorld({ seed: 9, nodes: 3 })
    const max = (nodeOf(world, 1).storage?.memory.objectBytesMax ?? 0) as number
    for (const bytes of [max, max + 1, 3 * max])
      expect(put(world, 'k', 'x'.repeat(bytes), latest)).toMatchObject({ code: 'value-too-large' })
    const request = world.client.put('k', 'sent', latest)
    const { value } = request.message as unknown as { value: Buffer }
    value.write('lost')
    world.runUntil(() => request.response !== undefined)
    expect(request.response).toMatchObject({ type: 'put-failed', code: 'value-invalid' })
    world.pass(100)
    expectNoTrace(world, 'k')
  })
})

describe('the previous value, when a coordinator finishes the put,', () => {
  it.each(['value', 'delete'] as const)('is not the version of the put itself (%s)', (change) => {
    for (const isThere of [false, true]) {
      const world = startWorld({ seed: 10, nodes: 3 })
      if (isThere) mustPut(world, 'k', 'old', { ...latest, w: 3 })
      const [first, second, third] = preference(world, 'k') as [NodeId, NodeId, NodeId]
      const led = ledPuts(world)
      const restore = refuseAt(world, [second, third])
      world.watch = ({ message, to }) => {
        if (message.type === 'put' && to.node === first) restore()
      }
      expect(mustPut(world, 'k', 'v', { ...latest, change }).existed).toBe(isThere)
      expect(led()).toBe(1)
    }
  })
})

describe.each([1, 2])('dw %i', (dw) => {
  it('is met by other replicas if the store of a durable replica fails, or else the put is indeterminate', () => {
    const world = startWorld({ seed: 11, nodes: 4, wrapStore: failing })
    const key = keyLedBy(world, 1)
    fails = true
    const response = put(world, key, 'v', { ...latest, dw })
    expect(fails).toBe(false)
    if (response.type === 'put-answered') expect(response.durable).toBeGreaterThanOrEqual(dw)
    else expect(['quorum-lost', 'coordinator-lost', 'deadline']).toContain(response.code)
    settle(world, 10_000)
    mustPut(world, key, 'w', { ...latest, dw, w: 3 })
    expect(valuesAtEach(world, key)).toEqual([['w'], ['w'], ['w']])
  })
})

/** While true, the next commit of node 1 fails. That failure resets the flag. */
let fails = false
function failing(node: NodeId, store: Store): Store {
  const failed = Object.create(store) as Store
  failed.commit = (writes, level, done) => {
    if (!fails || node !== 1) return store.commit(writes, level, done)
    fails = false
    store.read([], () => done(new Error('no room on the disk')))
  }
  return failed
}

it('two gateways that alternately write one key lose nothing, even within a millisecond', () => {
  for (const seed of seeds(1, 40)) {
    const world = startWorld({ seed, nodes: 3 })
    const random = seededRandom(seed, 77)
    for (let i = 0; i < 30; i++) {
      // One gateway issues many timestamps within this millisecond.
      if (random() < 0.3) for (let j = 0; j < 5; j++) world.client.put(`other ${j}`, 'x', latest)
      mustPut(world, 'k', `${i}`, { ...latest, ...(random() < 0.5 && { via: 2 as NodeId }) })
      expect(values(world, 'k', { ...latest, r: 2 }), `seed ${seed}`).toEqual([`${i}`])
    }
    settle(world)
    expect(valuesAtEach(world, 'k')).toEqual([['29'], ['29'], ['29']])
  }
})

it('the replicas converge after the node of the sending gateway dies during a put', () => {
  for (const seed of seeds(1, 20)) {
    const world = startWorld({ seed, nodes: 5 })
    setNetwork(world, { delayMsMin: 1, delayMsMax: 2 })
    const request = world.client.put('k', 'v', { ...latest, via: 4, timeoutMs: 500 })
    world.pass(1 + (seed % 5))
    world.kill(4)
    world.runUntil(() => request.response !== undefined || world.now() > request.deadline, 2_000)
    if (request.response?.type === 'put-failed')
      expect(['coordinator-lost', 'deadline', 'unavailable']).toContain(request.response.code)
    settle(world, 5_000)
    mustGet(world, 'k', { ...latest, r: 3 })
    world.pass(1_000)
    const [one, ...others] = valuesAtEach(world, 'k')
    for (const other of others) expect(other).toEqual(one)
  }
})

describe('when the ring changes under load', () => {
  it.each(seeds(1, 12))(
    'no write is lost, although one gateway does not know the new ring yet (%i)',
    (seed) => {
      const world = startWorld({ seed, nodes: 4, n: 3, partitions: 8, gossipEveryMs: 1_000 })
      // The new ring reaches some gateways late.
      setNetwork(world, { tail: 0.1, tailMsMax: 60 })
      const missed: string[] = []
      let [reads, stopped] = [0, false]
      const random = seededRandom(seed, 5)
      const via = () => ({ via: [0, 1, 2, 3, 4][Math.floor(random() * 5)] as NodeId })
      const next = (key: string, step: number): void => {
        if (stopped) return
        world.client.put(key, `${step}`, { ...latest, w: 2, ...via() }).onResponse = (response) => {
          if (response.type !== 'put-answered') return world.schedule(10, () => next(key, step + 1))
          world.client.get(key, { ...latest, r: 2, ...via() }).onResponse = (found) => {
            const [text] = found.type === 'get-answered' ? textsOf(found.object) : [`${step}`]
            reads++
            if (Number(text ?? 0) < step) missed.push(`${key}: ${text}, was written ${step}`)
            world.schedule(10, () => next(key, step + 1))
          }
        }
      }
      const keys = Math.max(3, runs(12))
      for (let i = 0; i < keys; i++) next(`k${i}`, 1)
      world.add(5)
      for (const members of [
        [1, 2, 3, 4, 5],
        [1, 3, 4, 5],
        [1, 2, 3, 4, 5],
      ]) {
        world.network.clog(0, 1 + Math.floor(random() * 4), 300)
        world.change(
          Uint16Array.from(world.ring.owners, (owner) =>
            members.includes(owner) && random() < 0.7
              ? owner
              : (members[Math.floor(random() * members.length)] as NodeId),
          ),
        )
        world.runUntil(() => world.ring.change !== undefined, 10_000)
        expect(world.runUntil(() => world.ring.change === undefined, 60_000)).toBe(true)
        world.pass(200)
      }
      stopped = true
      world.pass(10_000)
      expect(missed).toEqual([])
      expect(reads).toBeGreaterThan(12 * keys)
    },
  )
})
