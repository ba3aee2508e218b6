// Checks that the simulation of processes calls every public method, or that a reason says why it does not.
// The test observes the objects that the library hands to the workloads, so calls within the library do not
// count.

import { fileURLToPath } from 'node:url'
import { afterEach, expect, it, vi } from 'vitest'
import { planOf, type Selection } from '../../../build/simulation/processes/plan.js'
import { runProcesses } from '../../../build/simulation/processes/run-processes.js'
import { loadProgram } from '../../../build/simulation/processes/system/load-program.js'
import { publicMethods } from '../../docs/public-methods.js'

const nemesis = 'The nemesis calls it on the object of the owning thread, which a shared cluster hides.'
const simulator = 'It injects a fault of the nodes that `ringspun sim` covers without `--processes`.'
const notCalled: Record<string, string> = {
  'Admin.plan': nemesis,
  'Admin.commit': nemesis,
  'Faults.kill': nemesis,
  'Faults.stall': 'It blocks a real event loop. The nemesis pauses the simulated thread instead.',
  'Faults.wipe': simulator,
  'Faults.isolate': simulator,
  'Faults.heal': simulator,
  'Admin.backup': 'It needs a background thread and real compression, which are not simulated.',
  'Admin.pauseHints': 'It withholds the writes that every check expects after a recovery.',
  'Admin.dropHints': 'It discards the writes that every check expects after a recovery.',
}

/** The types that declare the methods of each kind of object. */
const typesOf = {
  cluster: ['Cluster', 'Messaging', 'Locking', 'Transacting'],
  admin: ['Admin'],
  bucket: ['Bucket', 'DataTypes', 'Ranges', 'Watchable'],
  counter: ['Counter'],
  map: ['DataMap'],
  set: ['DataSet'],
  cache: ['Cache', 'UntypedCache'],
  cached: ['CachedFunction'],
  load: ['Load'],
  loadMany: ['LoadMany'],
  writes: ['TransactionWrites'],
}
type Kind = keyof typeof typesOf

/** The members that are, or return, an object of another kind. */
const results: Record<string, Kind> = {
  'cluster.admin': 'admin',
  'cluster.bucket': 'bucket',
  'cluster.cache': 'cache',
  'bucket.counter': 'counter',
  'bucket.map': 'map',
  'bucket.set': 'set',
  'cache.namespace': 'cache',
  'cache.cached': 'cached',
}
/** The methods whose callback receives such an object, as its last argument. */
const callbacks: Record<string, Kind> = {
  'cluster.update': 'writes',
  'cache.getOrSet': 'load',
  'cache.getOrSetMany': 'loadMany',
}

function observed<T extends object>(object: T, kind: Kind, called: Set<string>): T {
  const observe = (value: object, as: Kind | undefined) => (as ? observed(value, as, called) : value)
  const get = (_: unknown, name: string) => {
    const [member, path] = [Reflect.get(object, name), `${kind}.${String(name)}`]
    if (typeof member !== 'function') return observe(member, results[path])
    return (...args: unknown[]) => {
      for (const type of typesOf[kind]) called.add(`${type}.${String(name)}`)
      const [first, callback, ...rest] = args as [unknown, (...given: object[]) => unknown]
      const spy = (...given: object[]) =>
        callback(...given.with(-1, observe(given.at(-1) as object, callbacks[path])))
      return observe(member.apply(object, path in callbacks ? [first, spy, ...rest] : args), results[path])
    }
  }
  // The proxy of a frozen object could not replace its methods.
  return new Proxy(typeof object === 'function' ? object : Object.create(object), { get })
}

/** These seeds together make every call. If a change of the workloads has undone that, others follow. */
const knownSeeds = [
  1_000_179, 1_000_424, 1_000_197, 1_000_475, 1_000_188, 1_000_598, 1_000_019, 1_000_157, 1_000_308,
  1_000_370,
]

function* seeds() {
  yield* knownSeeds
  for (let seed = 2_000_000; ; seed++) {
    const { load, workloads } = planOf(seed)
    if (load === 'crowds' && workloads.length === 3) yield seed
  }
}

/** Crowds draw evenly from all actions, so a run of only those, without faults, is short and varied. */
function crowdsOf(seed: number): Selection {
  const crowds = planOf(seed).operations.filter(({ shape }) => shape === 'crowd')
  return { faults: new Set(), operations: new Set(crowds.map(({ index }) => index)) }
}

const runsMax = 60

afterEach(() => void vi.restoreAllMocks())

it.runIf(process.platform === 'linux')(
  'every public method is called by a workload of the simulation, or listed with a reason',
  async () => {
    const called = new Set<string>()
    const { library } = await loadProgram(
      fileURLToPath(new URL('../../../dist/', import.meta.url)),
      'current',
    )
    for (const name of ['open', 'attach'] as const) {
      const original = library.Cluster[name] as (given: unknown) => Promise<never>
      vi.spyOn(library.Cluster, name).mockImplementation(async (given) => {
        called.add(`Cluster.${name}`)
        return observed(await original(given), 'cluster', called)
      })
    }
    const methods = publicMethods()
    const missing = () => methods.filter((method) => !called.has(method) && !(method in notCalled))
    let runs = 0
    for (const seed of seeds()) {
      await runProcesses(seed, crowdsOf(seed))
      if (missing().length === 0 || ++runs === runsMax) break
    }
    expect(missing()).toEqual([])
    const outdated = Object.keys(notCalled).filter(
      (method) => called.has(method) || !methods.includes(method),
    )
    expect(outdated).toEqual([])
  },
  120_000,
)
