// Planted bugs for the simulation of processes. `uses` selects the plans that can expose a bug, and the
// search among them starts at the seed `near`.
//
// All bugs are planted in one copy of the build, so that it is bundled and optimized only once. The variable
// RINGSPUN_PLANTED switches one of them on. The simulation hides the global `process`, but not its module.

import { env } from 'node:process'

const stale = ['a read is older than a write', 'writes take effect out of call order']
const hasFault = (plan, kind) => plan.faults.some((fault) => fault.kind === kind)
const isWideWith = ({ isWide, workloads }, name) => isWide && workloads.join() === name

export const processBugs = [
  {
    name: 'a change does not revoke the load of its key',
    near: 3,
    uses: ({ workloads }) => workloads.includes('cache'),
    found: stale,
    file: 'client/cache/changes/revocation.js',
    of: 'revokeLoad',
    plant: () => () => undefined,
  },
  {
    name: 'an invalidation voids no entry',
    near: 4,
    uses: ({ workloads }) => workloads.includes('cache'),
    found: stale,
    file: 'runtime/shared/invalidations.js',
    of: 'Invalidations.isVoid',
    plant: () => () => false,
  },
  {
    name: 'the writes of a key do not wait for each other',
    near: 6,
    uses: ({ workloads }) => workloads.includes('last-write-wins'),
    found: stale,
    file: 'client/requests/write-queue.js',
    of: 'WriteQueues.find',
    plant: () => () => undefined,
  },
  {
    name: 'the holder answers a repeated read of a socket client as it did before',
    near: 17,
    uses: ({ workloads, clients }) =>
      workloads.includes('last-write-wins') && clients.some(({ usesSocket }) => usesSocket),
    found: stale,
    file: 'runtime/relay/relayed-reads.js',
    of: 'answerReads',
    plant: (answerReads) => {
      let last = {}
      return (shared, gets) => {
        if (last.shared !== shared || Buffer.compare(last.gets, gets) !== 0)
          last = { shared, gets: Buffer.from(gets), results: Buffer.from(answerReads(shared, gets)) }
        return last.results
      }
    },
  },
  {
    name: 'nodes do not drain the cache front before a ring change',
    near: 67,
    uses: (plan) => plan.workloads.includes('cache') && hasFault(plan, 'change-ring'),
    found: [...stale, 'a cache loses an entry without a reason'],
    file: 'runtime/front/drain.js',
    of: 'FrontDrain.drainAll',
    plant: () => () => {},
  },
  {
    name: 'a count misses a key',
    near: 1_000_001,
    uses: (plan) => isWideWith(plan, 'siblings'),
    found: ['a count is wrong'],
    file: 'client/bucket/range.js',
    of: 'countOf',
    plant:
      (countOf) =>
      async (...args) =>
        Math.max(0, (await countOf(...args)) - 1),
  },
  {
    name: 'a put ignores keepExpiry',
    near: 1_000_107,
    uses: (plan) => isWideWith(plan, 'entries'),
    found: ['a result differs from the model'],
    file: 'client/bucket/bucket.js',
    of: 'ClusterBucket.put',
    plant: (put) =>
      function (key, value, options) {
        return put.call(this, key, value, { ...options, keepExpiry: undefined })
      },
  },
  {
    name: 'getMany is not isolated from transactions',
    near: 1_000_041,
    uses: (plan) => isWideWith(plan, 'ledger'),
    found: ['a read sees half of a transaction'],
    file: 'client/bucket/bucket.js',
    of: 'ClusterBucket.getMany',
    plant: () =>
      async function (keys, options) {
        const results = []
        for (const key of keys) results.push(await this.get(key, options))
        return results
      },
  },
]

export function plants() {
  const files = {}
  for (const { name, file, of, plant } of processBugs) {
    files[file] ??= {}
    files[file][of] = (original) => {
      const faulty = plant(original)
      return function (...args) {
        return (env.RINGSPUN_PLANTED === name ? faulty : original).apply(this, args)
      }
    }
  }
  return files
}
