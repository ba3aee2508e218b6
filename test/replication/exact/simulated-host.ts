// A real decider and replicator with copies in memory, for tests in virtual time.

import { SimulatedHome } from '../../../build/simulation/home/simulated-home.js'
import { errorTable } from '../../../dist/base/errors.js'
import type { Random } from '../../../dist/base/random.js'
import type { ExactRequest, ExactResponse } from '../../../dist/client/home/exact/route.js'
import { decodeResult, encodeOperation, operation } from '../../../dist/core/crdt/operation.js'
import { latestOf, merge } from '../../../dist/core/versions/merge.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { HomeDecider } from '../../../dist/owner/home/exact/decider.js'
import { objectOf } from '../../../dist/owner/home/exact/entries.js'
import { outcomeOf } from '../../../dist/owner/home/exact/outcome.js'
import type { LocalCopies } from '../../../dist/replication/home.js'
import type { ReplicatorOptions } from '../../../dist/replication/parts.js'
import { Replicator } from '../../../dist/replication/replicator.js'
import { valueIn } from '../../../dist/transactions/exact-keys.js'
import { VirtualTime } from '../virtual-time.js'
import type { Reply } from './remote-host.js'
import type { Caller } from './workload.js'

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

export function startHome(random: Random) {
  const time = new VirtualTime()
  const clock = {
    now: () => time.now,
    wall: () => 1_800_000_000_000 + time.now,
    after: time.after.bind(time),
  }
  return { time, home: new SimulatedHome({ clock, random }) }
}

/** Returns the copies of a host that has applied these calls without a home, at the time `wall`. */
export function copiesAfter(calls: readonly [string, ...unknown[]][], wall: number, prefix = 'exact/') {
  const local = copiesInMemory()
  for (const [at, [method, ...args]] of calls.entries()) {
    const request = requestOf(method, args)
    const { object } = outcomeOf(request, undefined, { actor: 7, counter: at + 1 }, wall)
    void local.merge(prefix + request.key, object as StoredObject)
  }
  return local
}

export async function startHost(
  simulated: SimulatedHome,
  host: string,
  random: Random,
  local = copiesInMemory(),
  options: Partial<ReplicatorOptions> = {},
) {
  const skewMs = 2_000 * (random() - 0.5)
  const clock = { ...simulated.clock, wall: () => simulated.clock.wall() + skewMs }
  const home = simulated.connect(host)
  const put = home.put.bind(home)
  home.put = (...given) => put(...given).then((response) => (random() < 0.1 ? 'changed' : response))
  const logs: string[] = []
  const replicator = new Replicator({
    ...{
      home,
      local,
      host,
      clock,
      random,
      record: undefined,
      keep() {},
      log: (_level, text) => void logs.push(text),
    },
    ...{ transitMsMax: 10_000, forgetAfterMs: 600_000, hostAwayMs: 6_000_000, join: true },
    ...options,
  })
  const decider = new HomeDecider(
    replicator.parts,
    { names: () => ['registers'], isExact: () => true, mismatched() {} },
    local.read,
  )
  await replicator.start()
  const callWithin = async (ms: number, method: string, ...args: unknown[]) =>
    replyOf(await decider.decide(requestOf(method, args), clock.now() + ms))
  const call: Caller['call'] = (method, ...args) => callWithin(8_000, method, ...args) as never
  return { call, callWithin, replicator, home, local, logs }
}
