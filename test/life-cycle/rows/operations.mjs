// The rows for opening, configuring, inspecting and operating a cluster.

import { deepEqual, equal, fail, ok, rejects, throws } from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { Writable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { load, program } from '../build.mjs'

const { FrameReader } = await load('storage/backup/frames.js')

const inspection = { isRead: true, accepts: [] }
/** These calls would disturb the other rows, so they run after them, one at a time. */
const disruptive = { accepts: [], waves: ['last'] }

const pinned = { durability: 'disk', n: 3, r: 2, w: 2, dw: 2, ttl: 0 }

const bucketChange = {
  accepts: [],
  isPinned: true,
  prepare: ({ cluster, key, waits }) =>
    cluster.bucket(key, { ...pinned, conflicts: 'last-write-wins' }).put('a', 1, waits),
  async state({ cluster, key, waits }) {
    const found = cluster.buckets().find(({ name }) => name === key)
    if (found === undefined) return 'missing'
    equal((await cluster.bucket(key).get('a', waits)).value, 1)
    return found.properties.exact ? 'exact' : 'ordinary'
  },
  before: 'ordinary',
  reuse: ({ cluster, key, waits }) => cluster.bucket(key).put('b', 2, waits),
}

const exactChange = {
  ...bucketChange,
  // The bucket starts with one replica, which does not survive the loss of its node.
  isPinned: false,
  prepare: ({ cluster, key, waits }) =>
    cluster.bucket(key, { ...pinned, exact: true, n: 1, r: 1, w: 1, dw: 1 }).put('a', 1, waits),
}

const comparison =
  (compare) =>
  async ({ cluster, waits }) => {
    const { partitions, damaged } = await compare(cluster, waits)
    deepEqual([partitions, damaged], [cluster.options.partitions, 0])
  }

/** Returns the row for a membership call, which only the owning thread may make. */
const membership = (method, use) => ({
  ...inspection,
  covers: [`Admin.${method}`],
  call: ({ cluster, opening }) =>
    opening.isOwner ? use(cluster.admin) : throws(() => cluster.admin[method](), { code: 'owner-only' }),
})

/** Returns the row for a fault, from which the cluster must recover. */
const fault = (methods, inject) => ({
  ...disruptive,
  covers: methods.map((method) => `Faults.${method}`),
  async call({ cluster, opening, bucket, waits }) {
    if (!opening.isOwner) return equal(cluster.faults, undefined)
    await inject(cluster.faults, cluster.options)
    do
      await bucket('catalog')
        .get('a', waits)
        .then(() => sleep(20))
    while (!cluster.status().nodes.every(({ state, complete }) => ['up', 'slow'].includes(state) && complete))
  },
})

/** @type {import('./row.js').Rows} */
export const operationRows = {
  'second handle': {
    ...inspection,
    covers: ['Cluster.open', 'Cluster.attach', 'Cluster.handle', 'Cluster.close'],
    waves: ['first', 'during'],
    async call({ cluster, opening, openAgain, waits, listed }) {
      if (opening.isOwner) {
        equal(cluster.handle().kind, 'ringspun-cluster')
        return rejects(openAgain(), { code: 'data-dir-locked' })
      }
      const second = await openAgain()
      try {
        if (listed.length > 0) equal(await second.bucket('catalog').has('a', waits), true)
      } finally {
        await second.close()
      }
    },
  },
  buckets: {
    ...inspection,
    covers: ['Cluster.buckets'],
    prepare: ({ bucket }) => bucket('plain'),
    call: ({ cluster }) => ok(cluster.buckets().some(({ name }) => name === 'plain')),
  },
  setBucket: {
    covers: ['Cluster.setBucket'],
    accepts: [],
    call: async ({ cluster, key }) =>
      equal((await cluster.setBucket(key, { clockEntries: 7 })).clockEntries, 7),
    state: ({ cluster, key }) => cluster.buckets().find(({ name }) => name === key)?.properties.clockEntries,
    before: undefined,
    after: 7,
  },
  'admin.makeExact': {
    ...bucketChange,
    covers: ['Admin.makeExact'],
    call: ({ cluster, key }) => cluster.admin.makeExact(key),
    after: 'exact',
  },
  'admin.makeExact of siblings': {
    ...bucketChange,
    prepare: ({ cluster, key, waits }) =>
      cluster.bucket(key, { ...pinned, conflicts: 'siblings' }).put('a', 1, waits),
    call: ({ cluster, key }) => cluster.admin.makeExact(key, { keepLatest: true }),
    after: 'exact',
  },
  'setBucket of an exact n': {
    ...exactChange,
    call: ({ cluster, key }) => cluster.setBucket(key, { n: 3 }),
    async state({ cluster, key, waits }) {
      const bucket = cluster.bucket(key)
      equal((await bucket.get('a', waits)).value, 1)
      return bucket.properties.n
    },
    before: 1,
    after: 3,
  },
  'setBucket of an exact mode': {
    ...exactChange,
    call: ({ cluster, key }) => cluster.setBucket(key, { conflicts: 'siblings' }),
    before: 'exact',
    after: 'ordinary',
  },
  'admin.dropBucket': {
    ...bucketChange,
    covers: ['Admin.dropBucket'],
    call: async ({ cluster, key }) => equal(await cluster.admin.dropBucket(key), true),
    after: 'missing',
  },
  status: {
    ...inspection,
    covers: ['Cluster.status'],
    call: ({ cluster }) => equal(cluster.status().nodes.length, 3),
  },
  verify: {
    covers: ['Cluster.verify'],
    isRead: true,
    waves: ['first', 'during', 'aborted', 'timed'],
    call: comparison((cluster, waits) => cluster.verify(waits)),
  },
  ready: { covers: ['Cluster.ready'], isRead: true, call: ({ cluster, waits }) => cluster.ready(waits) },
  'admin.repair': {
    covers: ['Admin.repair'],
    waves: ['first', 'flying', 'aborted', 'timed'],
    call: comparison(({ admin }, waits) => admin.repair(waits)),
  },
  'admin.flush': { covers: ['Admin.flush'], accepts: [], call: ({ cluster }) => cluster.admin.flush() },
  'admin.backup': {
    ...inspection,
    covers: ['Admin.backup'],
    suspends: true,
    waves: ['first', 'suspended', 'full'],
    async call({ cluster, halfway, listed }) {
      const reader = new FrameReader()
      const write = (bytes, _, done) =>
        void halfway()
          .then(() => void reader.push(bytes))
          .then(done, done)
      const { keys } = await cluster.admin.backup(new Writable({ write, highWaterMark: 1 }))
      equal(reader.end().keys, keys)
      ok(keys >= 2 * listed.length, `the backup has only ${keys} keys`)
    },
  },
  'ringspun export': {
    ...inspection,
    waves: ['full'],
    async call({ cluster, listed }) {
      const command = [program, 'export', '--bucket', 'ledger', '--dir', cluster.options.dir]
      const { stdout } = await promisify(execFile)(process.execPath, command)
      deepEqual(
        stdout
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line).key)
          .sort(),
        listed,
      )
    },
  },
  'admin.hints': {
    ...inspection,
    covers: ['Admin.hints'],
    call: async ({ cluster }) =>
      ok((await cluster.admin.hints()).every(({ keeper, owner, count }) => count === 0 || keeper !== owner)),
  },
  'admin.pauseHints and resumeHints': {
    ...inspection,
    covers: ['Admin.pauseHints', 'Admin.resumeHints'],
    call: ({ cluster: { admin } }) => Promise.all([admin.pauseHints(1), admin.resumeHints(1)]),
  },
  'admin.ring': membership('ring', (admin) => equal(admin.ring().nodes.length, 3)),
  'admin.transfers': membership('transfers', (admin) => equal(admin.transfers().isChanging, false)),
  'admin.plan': membership('plan', (admin) => ok(admin.plan({ join: 1 }))),
  'admin.dropHints': {
    ...disruptive,
    covers: ['Admin.dropHints'],
    call: ({ cluster }) => cluster.admin.dropHints(1),
  },
  'faults.stall': fault(['stall'], (faults, { threads }) =>
    threads === 0
      ? faults.stall(1, 1).then(
          () => fail('the owning thread was stalled'),
          (error) => {
            if (error.code !== 'option-invalid') throw error
          },
        )
      : faults.stall(1, 1),
  ),
  'faults.isolate and heal': fault(['isolate', 'heal'], (faults) => {
    faults.isolate(1)
    faults.heal()
  }),
  'faults.kill': fault(['kill'], (faults) => faults.kill(2)),
  'faults.wipe': fault(['wipe'], (faults) => faults.wipe(3)),
  // The cluster is then closed in the middle of this change.
  'admin.commit': {
    ...membership('commit', (admin) => {
      admin.plan({ weight: [{ node: 1, weight: 2 }] })
      return admin.commit()
    }),
    ...disruptive,
  },
}
