// Three real deciders and replicators on the simulated home, in virtual time, so a seed reproduces a run.
// The home loses responses, serves stale gets, refuses puts that it has stored, and is emptied once.

import { expect, it } from 'vitest'
import { errorTable } from '../../../dist/base/errors.js'
import { type Random, seededRandom } from '../../../dist/base/random.js'
import { HomeDecider } from '../../../dist/client/home/exact/decider.js'
import { objectOf } from '../../../dist/client/home/exact/entries.js'
import type { ExactRequest, ExactResponse } from '../../../dist/client/home/exact/route.js'
import { decodeResult, encodeOperation, operation } from '../../../dist/core/crdt/operation.js'
import { latestOf, merge } from '../../../dist/core/versions/merge.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { drawHomeFaults, SimulatedHome } from '../../../dist/lab/sim/home/simulated-home.js'
import type { LocalCopies } from '../../../dist/replication/home.js'
import { Replicator } from '../../../dist/replication/replicator.js'
import { valueIn } from '../../../dist/transactions/exact-keys.js'
import { freshSeeds } from '../../support/rotation.js'
import { seeds } from '../../support/runs.js'
import { VirtualTime } from '../virtual-time.js'
import type { Reply } from './remote-host.js'
import { type Caller, Workload } from './workload.js'

function copiesInMemory(): LocalCopies {
  const objects = new Map<string, StoredObject>()
  let report: Parameters<LocalCopies['follow']>[0] = () => {}
  return {
    follow(wrote) {
      report = wrote
      return { flush: async () => {}, close() {} }
    },
    read: async (key) => objects.get(key),
    async merge(key, object) {
      const merged = merge(objects.get(key), objectOf(latestOf(object)), 'last-write-wins')
      if (merged === objects.get(key)) return merged
      objects.set(key, merged)
      report(key, latestOf(merged).stamp)
      return merged
    },
    async *walk() {
      yield* [...objects.keys()]
    },
    areRequestsLate: () => false,
    keepFrom() {},
  }
}

/** The workload's `update` is a second counter here, because updates run in the client. */
function requestOf(method: string, [name, ...args]: unknown[]): ExactRequest {
  const key = `registers\0${name}`
  if (method === 'get') return { type: 'get', key } as ExactRequest
  const put = { type: 'put', key, conflicts: 'last-write-wins', condition: 'none', expires: 0, encoding: 0 }
  const change =
    args.length === 0
      ? { change: 'operation', value: encodeOperation(operation('add', [], { amount: 1n })) }
      : {
          change: method === 'put' ? 'value' : 'delete',
          value: Buffer.from(`${args[0]}`),
          ...(args.at(-1) as object),
        }
  return { ...put, ...change } as ExactRequest
}

function replyOf(response: ExactResponse): Reply<unknown> {
  if ('code' in response)
    return { error: { code: response.code, outcome: errorTable[response.code].outcome } }
  if (response.type === 'put-answered')
    return { result: response.result ? Number(decodeResult(response.result).count) : response }
  const { object } = response
  const held = valueIn(object)
  return {
    result: { value: held && Buffer.from(held.bytes).toString(), context: object && contextOf(object) },
  }
}

async function startHost(simulated: SimulatedHome, host: string, random: Random): Promise<Caller> {
  const skewMs = 2_000 * (random() - 0.5)
  const clock = { ...simulated.clock, wall: () => simulated.clock.wall() + skewMs }
  const home = simulated.connect(host)
  const put = home.put.bind(home)
  home.put = (...given) => put(...given).then((response) => (random() < 0.1 ? 'changed' : response))
  const local = copiesInMemory()
  const replicator = new Replicator({
    ...{ home, local, host, clock, random, record: undefined, keep() {}, log() {} },
    ...{ transitMsMax: 10_000, forgetAfterMs: 600_000, hostAwayMs: 6_000_000, join: false },
  })
  const decider = new HomeDecider(replicator.parts, { buckets: () => ['registers'], readCopy: local.read })
  await replicator.start()
  return {
    call: async (method, ...args) =>
      replyOf(await decider.decide(requestOf(method, args), clock.now() + 8_000)) as never,
  }
}

it.each([...seeds(1, 40), ...freshSeeds(50)])(
  'keeps registers and counters linearizable on a faulty home, with seed %i',
  async (seed) => {
    const random = seededRandom(seed)
    const time = new VirtualTime()
    const clock = {
      now: () => time.now,
      wall: () => 1_800_000_000_000 + time.now,
      after: time.after.bind(time),
    }
    const home = new SimulatedHome({ clock, random })
    const starting = Promise.all(['a', 'b', 'c'].map((name) => startHost(home, name, random)))
    await time.pass(2_000)
    const hosts = await starting
    const load = new Workload(random)
    const drawn = drawHomeFaults(random)
    home.faults = { ...drawn, twice: 0, lost: drawn.lost / 10, deadWatch: drawn.deadWatch / 10 }
    let isRunning = true
    const repeat = async (host: Caller) => {
      while (isRunning) {
        await (random() < 0.3 ? load.increment(host, 'add') : load.register(host))
        await new Promise<void>((resolve) => time.after(200 * random(), resolve))
      }
    }
    const callers = [...hosts, ...hosts].map(repeat)
    await time.pass(5_000)
    home.cutOff('c')
    await time.pass(4_000 * random())
    home.rollBack(0, 100 + 1_000 * random())
    await time.pass(10_000 * random())
    home.reconnect('c')
    await time.pass(25_000)
    home.heal()
    isRunning = false
    const finished = Promise.all(callers).then(() => load.finish(hosts[0] as Caller))
    await time.pass(60_000)
    await finished
    expect(load.problems()).toEqual([])
    expect(load.total).toBeGreaterThan(10)
  },
)
