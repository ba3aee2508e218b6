// The events of background.mjs, in the order in which they run. `prepare` is not measured, and `run` resolves
// when the task is over.

import { setTimeout as sleep } from 'node:timers/promises'

export const text = 'x'.repeat(100)
export const reapAfterMs = 10_000
const timeout = 3_600_000
const keysAtOnce = 5_000

export async function fill(bucket, count, optionsOf = () => ({})) {
  for (let from = 0; from < count; from += keysAtOnce) {
    const length = Math.min(keysAtOnce, count - from)
    const entries = Array.from({ length }, (_, at) => [`k${from + at}`, { at, text }])
    await bucket.putMany(entries, { timeout: 60_000, ...optionsOf() })
  }
}

async function until(isDone) {
  const deadline = performance.now() + timeout
  while (!isDone()) {
    if (performance.now() > deadline) throw new Error('the task has not finished within an hour')
    await sleep(100)
  }
}

const total = (cluster, field) => cluster.status().nodes.reduce((sum, node) => sum + (node[field] ?? 0), 0)

/** Waits until the nodes hold fewer objects in memory than before, and have deleted none for a second. */
async function untilDeleted(cluster, before) {
  await until(() => total(cluster, 'objects') < before)
  for (let last = before; total(cluster, 'objects') < last;) {
    last = total(cluster, 'objects')
    await sleep(1_000)
  }
}

async function restart(cluster, fault) {
  const second = () => cluster.status().nodes[1]
  const { generation } = second()
  await cluster.faults[fault](2)
  await until(() => second().generation > generation && second().state === 'up' && second().complete)
}

async function changeRing({ admin }, plan) {
  admin.plan(plan)
  await admin.commit()
  await until(() => !admin.transfers().isChanging)
}

export const events = {
  none: { run: () => sleep(7_000) },
  backup: { run: ({ cluster, dir }) => cluster.admin.backup(`${dir}/backup`) },
  repair: { run: ({ cluster }) => cluster.admin.repair({ deep: true, timeout }) },
  index: {
    run: ({ cluster }) =>
      cluster.bucket('ballast', { indexes: { byAt: ['at'] } }).range({ index: 'byAt', timeout }),
  },
  raise: {
    async run({ cluster }) {
      await cluster.setBucket('single', { n: 3, r: 2, w: 2 })
      await cluster.admin.repair({ timeout })
    },
  },
  kill: { run: ({ cluster }) => restart(cluster, 'kill') },
  wipe: { run: ({ cluster }) => restart(cluster, 'wipe') },
  hints: {
    async prepare({ cluster, keys }) {
      await cluster.admin.pauseHints(2)
      cluster.faults.isolate(2)
      await fill(cluster.bucket('ballast'), keys / 4)
      await cluster.admin.flush()
    },
    async run({ cluster }) {
      cluster.faults.heal()
      await cluster.admin.resumeHints(2)
      await until(() => total(cluster, 'hints') === 0)
    },
  },
  clear: {
    async prepare({ cluster, keys }) {
      await fill(cluster.bucket('cleared'), keys / 4)
      await cluster.admin.flush()
    },
    async run({ cluster }) {
      const before = total(cluster, 'objects')
      await cluster.bucket('cleared').clear()
      await untilDeleted(cluster, before)
    },
  },
  /** All keys expire at the same moment, and are then reaped. */
  expiry: {
    async prepare({ cluster, keys }) {
      const expiresAt = Date.now() + 10_000 + keys / 10
      const ttlOf = () => ({ ttl: Math.max(1, Math.round(expiresAt - Date.now())) })
      await fill(cluster.bucket('expiring'), keys / 4, ttlOf)
      await cluster.admin.flush()
      await until(() => Date.now() > expiresAt - 5_000)
    },
    run: ({ cluster, keys }) => until(() => total(cluster, 'reaped') >= Math.floor(keys / 4)),
  },
  join: { run: ({ cluster }) => changeRing(cluster, { join: 1 }) },
  /** The former owners start to delete their copies ten seconds after the join. */
  cleanup: {
    run: ({ cluster }) => until(() => cluster.status().partitionsToDelete === 0),
  },
  leave: { run: ({ cluster }) => changeRing(cluster, { leave: [1] }) },
  durability: {
    prepare: ({ cluster, keys }) => fill(cluster.bucket('promoted', { durability: 'memory' }), keys / 4),
    run: ({ cluster }) => cluster.setBucket('promoted', { durability: 'disk' }),
  },
}
