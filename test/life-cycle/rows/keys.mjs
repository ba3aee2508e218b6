// The rows for single keys, batches, counters, maps and sets.

import { deepEqual, equal } from 'node:assert/strict'

const farFuture = Date.UTC(2090, 0)
const pairOf = (key) => [`${key}-a`, `${key}-b`]
const valuesOf = (results) => results.map(({ value }) => value)

/** Returns the rows for one kind of bucket. Each kind takes a different route to the replicas. */
function singleKeyRows(name) {
  const prepare = ({ bucket, key, waits }) => bucket(name).put(key, 1, waits)
  const read = { prepare, isRead: true }
  const write = {
    isPinned: name === 'exact',
    delaysClose: true,
    state: async ({ bucket, key, waits }) => (await bucket(name).get(key, waits)).value,
    reuse: ({ bucket, key, waits }) => bucket(name).update(key, () => 9, waits),
  }
  return {
    [`get (${name})`]: {
      ...read,
      covers: ['Bucket.get', 'Cluster.bucket'],
      call: async ({ bucket, key, waits }) => equal((await bucket(name).get(key, waits)).value, 1),
    },
    [`put (${name})`]: { ...write, covers: ['Bucket.put'], call: prepare, before: undefined, after: 1 },
    [`update (${name})`]: {
      ...write,
      covers: ['Bucket.update'],
      suspends: true,
      prepare,
      async call({ bucket, key, waits, halfway }) {
        equal((await bucket(name).update(key, (value) => halfway().then(() => value + 1), waits)).value, 2)
      },
      before: 1,
      after: 2,
    },
    [`delete (${name})`]: {
      ...write,
      covers: ['Bucket.delete'],
      prepare,
      call: ({ bucket, key, waits }) => bucket(name).delete(key, waits),
      before: 1,
      after: undefined,
    },
  }
}

const putOne = ({ bucket, key, waits }) => bucket('plain').put(key, 1, waits)
const putPair = ({ bucket, key, waits }) =>
  bucket('latest').putMany(
    pairOf(key).map((each) => [each, 1]),
    waits,
  )
const readPair = ({ bucket, key, waits }) => bucket('latest').getMany(pairOf(key), waits).then(valuesOf)
const none = [undefined, undefined]
const batch = {
  state: readPair,
  between: [
    [1, undefined],
    [undefined, 1],
  ],
}
const removal = { ...batch, prepare: putPair, before: [1, 1], after: none }

const dataTypes = {
  counter: { type: 'Counter', create: ['add', 1], once: { id: 'first' }, read: 'get', before: 1 },
  map: { type: 'DataMap', create: ['put', { a: 1 }], read: 'all', before: { a: 1 } },
  set: { type: 'DataSet', create: ['add', 'a'], read: 'all', before: ['a'] },
}

/** Returns the row for a method of a data type. Without `after`, the method only reads. */
function dataTypeRow(kind, [method, ...given], result, after, start = {}) {
  const { type, create, once, read, before } = { ...dataTypes[kind], ...start }
  const invoke = async ({ bucket, key, waits }, name, ...all) =>
    structuredClone(
      await bucket('latest')
        [kind](key)
        [name](...all, waits),
    )
  const row = {
    covers: [`DataTypes.${kind}`, `${type}.${method}`],
    prepare: (cell) => invoke({ ...cell, waits: { ...cell.waits, ...once } }, ...create),
    call: async (cell) => deepEqual(await invoke(cell, method, ...given), result),
    ...(after === undefined
      ? { isRead: true }
      : { delaysClose: true, state: (cell) => invoke(cell, read), before, after }),
  }
  return { [`${kind}.${method}`]: row }
}

/** @type {import('./row.js').Rows} */
export const keyRows = {
  ...singleKeyRows('plain'),
  ...singleKeyRows('latest'),
  ...singleKeyRows('exact'),
  getSync: {
    covers: ['Bucket.getSync'],
    isRead: true,
    prepare: putOne,
    async call({ bucket, key, waits }) {
      equal((bucket('plain').getSync(key) ?? (await bucket('plain').get(key, waits))).value, 1)
    },
  },
  has: {
    covers: ['Bucket.has'],
    isRead: true,
    prepare: putOne,
    call: async ({ bucket, key, waits }) => equal(await bucket('plain').has(key, waits), true),
  },
  'get with explain': {
    isRead: true,
    // An explained call also questions the nodes before and after its request, outside the timeout.
    accepts: ['signal'],
    prepare: putOne,
    async call({ bucket, key, waits }) {
      equal((await bucket('plain').get(key, { ...waits, explain: true })).value, 1)
    },
  },
  expire: {
    covers: ['Bucket.expire'],
    prepare: putOne,
    call: ({ bucket, key, waits }) => bucket('plain').expire(key, farFuture, waits),
    state: async ({ bucket, key, waits }) => (await bucket('plain').get(key, waits)).expiresAt === farFuture,
    before: false,
    after: true,
  },
  getMany: {
    covers: ['Bucket.getMany'],
    isRead: true,
    prepare: putPair,
    call: async (cell) => deepEqual(await readPair(cell), [1, 1]),
  },
  putMany: { ...batch, covers: ['Bucket.putMany'], call: putPair, before: none, after: [1, 1] },
  deleteMany: {
    ...removal,
    covers: ['Bucket.deleteMany'],
    call: ({ bucket, key, waits }) => bucket('latest').deleteMany(pairOf(key), waits),
  },
  'clear with a prefix': {
    ...removal,
    call: ({ bucket, key, waits }) => bucket('latest').clear({ ...waits, prefix: `${key}-` }),
  },
  clear: {
    covers: ['Bucket.clear'],
    // The timeout limits only the count, because a clear must work while nodes are down.
    accepts: ['signal'],
    prepare: ({ cluster, key, waits }) => cluster.bucket(key).put('a', 1, waits),
    call: ({ cluster, key, waits }) => cluster.bucket(key).clear(waits),
    state: ({ cluster, key, waits }) => cluster.bucket(key).has('a', waits),
    before: true,
    after: false,
  },
  'put in a new bucket': {
    call: ({ cluster, key, waits }) => cluster.bucket(key, { clockEntries: 12 }).put('a', 1, waits),
    state: ({ cluster, key, waits }) =>
      cluster.buckets().some(({ name }) => name === key) && cluster.bucket(key).has('a', waits),
    before: false,
    after: true,
  },
  ...dataTypeRow('counter', ['get'], 1),
  ...dataTypeRow('counter', ['add', 2], 3, 3),
  ...dataTypeRow('map', ['get', 'a'], 1),
  ...dataTypeRow('map', ['all'], { a: 1 }),
  ...dataTypeRow('map', ['put', { b: 2 }], 1, { a: 1, b: 2 }),
  ...dataTypeRow('map', ['delete', 'a'], 1, {}),
  ...dataTypeRow('map', ['add', 'b', 2], 2, { a: 1, b: 2 }),
  ...dataTypeRow('map', ['addTo', 'b', 'x'], 1, { a: 1, b: ['x'] }),
  ...dataTypeRow(
    'map',
    ['deleteFrom', 'b', 'x'],
    1,
    {},
    { create: ['addTo', 'b', 'x'], before: { b: ['x'] } },
  ),
  ...dataTypeRow('set', ['has', 'a'], true),
  ...dataTypeRow('set', ['all'], ['a']),
  ...dataTypeRow('set', ['size'], 1),
  ...dataTypeRow('set', ['add', 'b'], 1, ['a', 'b']),
  ...dataTypeRow('set', ['delete', 'a'], 1, []),
}
