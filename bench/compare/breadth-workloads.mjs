// The rows of breadth.mjs, in groups that share a bucket's mode and its data. A row has a function
// `(store, i, input)` for each store that can do its work, where `i` counts the calls. Its other fields are:
//
//     work        the row's title in the manual
//     setup       a function for each store that needs one; it is not timed, and returns `input`
//     inFlight    the number of concurrent calls
//     items       the number of rows or calls by which the cost of a call is divided
//     warmUp      a multiple of the usual warm-up
//     runsOnce    the row is called once, without a warm-up
//     needs       'closed' adds opening the store to the cost, and 'reopened' reopens it beforehand
//     pauseMs     the pause after each call

import { appendFileSync, copyFileSync, createReadStream, mkdirSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import {
  check,
  countAsync,
  countSync,
  keyOf,
  listOf,
  prefixOf,
  recordOf,
  redisValues,
  rowsOf,
  scanRedis,
  scoreOf,
  smallKeys,
} from '../sample-rows.mjs'
import { modes } from '../stores/buckets.mjs'
import { openRedis } from '../stores/redis.mjs'
import { chunksOf } from '../tools.mjs'

const { parse, stringify } = JSON
const patient = { timeout: 60_000 }

const below = (limit) => Math.floor(Math.random() * limit)
const counted = (count) => count.toLocaleString('en')
const forAllStores = (call) => ({ ringspun: call, lmdb: call, redis: call })

const concurrent = (row) => ({ ...row, work: `${row.work}, 64 at once`, inFlight: 64, warmUp: 3 })
/** The concurrent row comes first, and warms up the code of the other. */
const concurrentAndSingle = (id, row) => ({ [`${id}-x64`]: concurrent(row), [id]: row })

const getAmong = (keys) => ({
  work: `\`get\` among ${counted(keys)} keys`,
  ringspun: async ({ bucket }) => (await bucket.get(keyOf(below(keys)))).value.id,
  lmdb: ({ db }) => db.get(keyOf(below(keys))).id,
  redis: async ({ client }) => parse(await client.get(keyOf(below(keys)))).id,
})

const put = {
  work: '`put` of a new key',
  ringspun: ({ bucket }, i) => bucket.put(`n${i}`, recordOf(i)),
  lmdb: ({ db }, i) => db.put(`n${i}`, recordOf(i)),
  redis: ({ client }, i) => client.set(`n${i}`, stringify(recordOf(i))),
}

const updateInLmdb = (db, key, change) => db.transaction(() => db.put(key, change(db.get(key))))
const incremented = (record) => ({ ...record, id: record.id + 1 })
const updateAmong = (keys) => ({
  work: keys === 1 ? '`update` of one key' : '`update`',
  ringspun: ({ bucket }, i) => bucket.update(keyOf(i % keys), incremented),
  lmdb: ({ db }, i) => updateInLmdb(db, keyOf(i % keys), incremented),
  async redis({ client }, i) {
    for (const key = keyOf(i % keys); ;) {
      const text = await client.get(key)
      if (await client.compareAndSet(key, text, stringify(incremented(parse(text))))) return
    }
  },
})

function keyRows(mode) {
  const someKeys = () => listOf(100, () => keyOf(below(smallKeys)))
  return {
    get: { ...getAmong(smallKeys), warmUp: mode === 'exact' ? 2 : 0.3 },
    getMany100: {
      work: '`getMany` of 100, per key',
      items: 100,
      warmUp: 0.3,
      ringspun: async ({ bucket }) => (await bucket.getMany(someKeys())).map(({ value }) => value),
      lmdb: ({ db }) => someKeys().map((key) => db.get(key)),
      redis: ({ client }) => redisValues(client, someKeys()),
    },
    ...concurrentAndSingle('put', put),
    ...concurrentAndSingle('update', updateAmong(smallKeys)),
    ...(mode === 'exact' && { 'update-one-key-x64': { ...concurrent(updateAmong(1)), warmUp: 1 } }),
  }
}

/** Closing belongs to a bulk load, because it flushes the rows that the nodes have only logged. */
const bulkLoad = (keys) => ({
  work: `\`putMany\` of ${counted(keys)} and \`close\`, per row`,
  items: keys,
  runsOnce: true,
  setup: forAllStores(() => rowsOf(keys)),
  ringspun: ({ load, shutDown }, _, rows) => load(rows).then(shutDown),
  lmdb: ({ load, shutDown }, _, rows) => load(rows).then(shutDown),
  redis: ({ load }, _, rows) => load(rows),
})

const bulkDelete = (count) => ({
  work: `\`deleteMany\` of ${counted(count)}, per key`,
  items: count,
  runsOnce: true,
  setup: forAllStores(() => listOf(count, keyOf)),
  ringspun: ({ bucket }, _, keys) => bucket.deleteMany(keys),
  lmdb: ({ db }, _, keys) => keys.map((key) => db.remove(key)).at(-1),
  redis: ({ client }, _, keys) => Promise.all(chunksOf(keys, 1_000).map((chunk) => client.del(chunk))),
})

const counter = {
  work: 'Counter: `add`',
  ringspun: ({ bucket }, i) => bucket.counter(`c${i % smallKeys}`).add(1),
  lmdb: ({ db }, i) => updateInLmdb(db, `c${i % smallKeys}`, (count = 0) => count + 1),
  redis: ({ client }, i) => client.incr(`c${i % smallKeys}`),
}

/** Returns a setup that runs only once in its process, however many rows share it. */
function shared(setup) {
  let result
  return (store) => {
    result ??= setup(store)
    return result
  }
}

function mapRows(size) {
  const key = `map${size}`
  const names = listOf(size, (i) => `member${i}`)
  const fields = Object.fromEntries(names.map((name) => [name, 1]))
  const setup = {
    ringspun: shared(({ bucket }) => bucket.map(key).put(fields)),
    redis: shared(({ client }) => client.hset(key, fields)),
  }
  const row = (call, warmUp) => ({ work: `Map of ${counted(size)}: ${call}`, setup, warmUp })
  return {
    [`${key}-put`]: {
      ...row('`put`', 1),
      ringspun: ({ bucket }, i) => bucket.map(key).put({ [names[below(size)]]: i }),
      redis: ({ client }, i) => client.hset(key, names[below(size)], i),
    },
    [`${key}-get`]: {
      ...row('`get`', 0.3),
      ringspun: ({ bucket }) => bucket.map(key).get(names[below(size)]),
      redis: ({ client }) => client.hget(key, names[below(size)]),
    },
    [`${key}-all`]: {
      ...row('`all`', 0.3),
      ringspun: ({ bucket }) => bucket.map(key).all(),
      redis: ({ client }) => client.hgetall(key),
    },
  }
}

function setRows(size) {
  const key = `set${size}`
  const names = listOf(size, (i) => `member${i}`)
  const setup = {
    ringspun: shared(({ bucket }) => bucket.set(key).add(names)),
    redis: shared(({ client }) => client.sadd(key, names)),
  }
  const row = (call, warmUp) => ({ work: `Set of ${counted(size)}: ${call}`, setup, warmUp })
  return {
    [`${key}-add-delete`]: {
      ...row('`add` or `delete`', 1),
      items: 2,
      ringspun: ({ bucket }, i) =>
        bucket
          .set(key)
          .add(`x${i}`)
          .then(() => bucket.set(key).delete(`x${i}`)),
      redis: ({ client }, i) => client.sadd(key, `x${i}`).then(() => client.srem(key, `x${i}`)),
    },
    [`${key}-has`]: {
      ...row('`has`', 0.3),
      ringspun: async ({ bucket }) => check(await bucket.set(key).has(names[below(size)]), true),
      redis: async ({ client }) => check(await client.sismember(key, names[below(size)]), 1),
    },
    [`${key}-size`]: {
      ...row('`size`', 0.3),
      ringspun: async ({ bucket }) => check(await bucket.set(key).size(), size),
      redis: async ({ client }) => check(await client.scard(key), size),
    },
  }
}

const pairOf = (i) => [`a${i % smallKeys}`, `b${i % smallKeys}`]
const transaction = {
  work: 'Transaction of two keys',
  ringspun: ({ cluster, bucket }, i) =>
    cluster.update(
      pairOf(i).map((key) => [bucket, key]),
      ([from = 0, to = 0]) => [from - 1, to + 1],
    ),
  lmdb: ({ db }, i) =>
    db.transaction(() => {
      const [from, to] = pairOf(i)
      db.put(from, (db.get(from) ?? 0) - 1)
      db.put(to, (db.get(to) ?? 0) + 1)
    }),
  async redis({ client }, i) {
    const [from, to] = (await client.mget(pairOf(i))).map((text) => text ?? '')
    check(await client.compareAndSetBoth(...pairOf(i), from, to, Number(from) - 1, Number(to) + 1), 1)
  },
}

const lock = {
  work: 'Lock and unlock',
  ringspun: ({ cluster }, i) => cluster.lock(`l${i % smallKeys}`, () => {}),
  async redis({ client }, i) {
    check(await client.set(`l${i % smallKeys}`, i, 'PX', 30_000, 'NX'), 'OK')
    await client.unlock(`l${i % smallKeys}`, i)
  },
}

function putAndWatch() {
  const waiting = new Map()
  const eventOf = (key) => new Promise((resolve) => waiting.set(key, resolve))
  const receive = (key) => {
    waiting.get(key)?.()
    waiting.delete(key)
  }
  const forward = async (events) => {
    for await (const { type, key } of events)
      for (const each of type === 'missed' ? [...waiting.keys()] : [key]) receive(each)
  }
  return {
    work: '`put` and its `watch` event',
    setup: {
      ringspun: shared(async ({ bucket }) => {
        const events = bucket.watch({ keyType: 'text' })
        await events.next()
        forward(events).catch((error) => check(error.code, 'closed'))
      }),
      redis: shared(async ({ client, connect }) => {
        await client.config('SET', 'notify-keyspace-events', 'E$')
        const subscriber = connect().on('message', (_, key) => receive(key))
        await subscriber.subscribe('__keyevent@0__:set')
      }),
    },
    ringspun: ({ bucket }, i) => Promise.all([eventOf(`w${i}`), bucket.put(`w${i}`, i)]),
    redis: ({ client }, i) => Promise.all([eventOf(`w${i}`), client.set(`w${i}`, i)]),
  }
}

const withIndex = ({ cluster }, mode) =>
  cluster.bucket('rows', { ...modes[mode], indexes: { score: ['score'] } })

const indexedPut = {
  work: '`put` with a key list and an index',
  setup: {
    async ringspun(store) {
      const bucket = withIndex(store, 'lww')
      await Promise.all([bucket.range(patient), bucket.range({ index: 'score', ...patient })])
    },
  },
  ringspun: put.ringspun,
}

/** A page loads its part of a list on only two of the three nodes, so one pass is not enough. */
async function loadList({ bucket, settle }, index) {
  for (const limit of [16_384, 16_000, 15_000, 14_000])
    await countAsync(bucket.range({ index, values: false, limit, ...patient }))
  await settle()
}

/** Redis has no key order, so it gets the usual substitute: a sorted set of the keys. */
const addSortedSet = (client, name, keys, score) =>
  Promise.all(
    chunksOf(listOf(keys, Number), 1_000).map((chunk) =>
      client.zadd(name, ...chunk.flatMap((i) => [score(i), keyOf(i)])),
    ),
  )

const keyOrderOf = (keys) => ({
  ringspun: shared(loadList),
  redis: shared(({ client }) => addSortedSet(client, 'keys', keys, () => 0)),
})

function rangeOf(length, keys, setup) {
  const bounds = (first = below(keys - length)) => [keyOf(first), keyOf(first + length)]
  return {
    work: `\`range\` of ${counted(length)} among ${counted(keys)} keys`,
    setup,
    async ringspun({ bucket }) {
      const [from, to] = bounds()
      check(await countAsync(bucket.range({ from, to, limit: Math.min(512, length + 1) })), length)
    },
    lmdb({ db }) {
      const [start, end] = bounds()
      check(countSync(db.getRange({ start, end })), length)
    },
    async redis({ client }) {
      const [from, to] = bounds()
      check((await redisValues(client, client.zrangebylex('keys', `[${from}`, `(${to}`))).length, length)
    },
  }
}

function prefixRows(keys, setup) {
  const somePrefix = () => prefixOf(below(keys))
  const inLmdb = (prefix = somePrefix()) => ({ start: prefix, end: `${prefix}~` })
  const inRedis = (client, prefix = somePrefix()) => client.zrangebylex('keys', `[${prefix}`, `(${prefix}~`)
  const entries = {
    ringspun: async ({ bucket }) => check(await countAsync(bucket.entries({ prefix: somePrefix() })), 10),
    lmdb: ({ db }) => check(countSync(db.getRange(inLmdb())), 10),
    redis: async ({ client }) => check((await redisValues(client, inRedis(client))).length, 10),
  }
  return {
    'prefix-first-call': {
      ...entries,
      work: 'Ten `entries` by prefix, without a key list',
      runsOnce: true,
      redis: async ({ client }) =>
        check((await redisValues(client, client.keys(`${somePrefix()}*`))).length, 10),
    },
    'prefix-entries10': { ...entries, work: 'Ten `entries` by prefix', setup },
    'prefix-keys10': {
      work: 'Ten `keys` by prefix',
      setup,
      ringspun: async ({ bucket }) => check(await countAsync(bucket.keys({ prefix: somePrefix() })), 10),
      lmdb: ({ db }) => check(countSync(db.getKeys(inLmdb())), 10),
      redis: async ({ client }) => check((await inRedis(client)).length, 10),
    },
  }
}

const indexRange = (keys) => ({
  work: 'Index `range` of 10',
  setup: {
    ringspun: (store) => loadList({ ...store, bucket: withIndex(store, 'lww') }, 'score'),
    lmdb: ({ index }) => listOf(keys, (i) => index.put(scoreOf(i, keys), keyOf(i))).at(-1),
    redis: ({ client }) => addSortedSet(client, 'scores', keys, (i) => scoreOf(i, keys)),
  },
  async ringspun({ bucket }) {
    const { entries } = await bucket.range({ index: 'score', from: below(keys - 10), limit: 10 })
    check(countSync(entries), 10)
  },
  lmdb({ db, index }) {
    const found = index.getRange({ start: below(keys - 10), limit: 10 })
    check(countSync(found.map(({ value }) => db.get(value))), 10)
  },
  async redis({ client }) {
    const found = client.zrangebyscore('scores', below(keys - 10), '+inf', 'LIMIT', 0, 10)
    check((await redisValues(client, found)).length, 10)
  },
})

function listingRows(keys) {
  const keyOrder = keyOrderOf(keys)
  const long = keys / 20
  return {
    'get-200k': getAmong(keys),
    'count-200k': {
      work: '`count`',
      ringspun: async ({ bucket }) => check(await bucket.count(), keys),
      lmdb: ({ db }) => check(db.getStats().entryCount, keys),
      redis: async ({ client }) => check(await client.dbsize(), keys),
    },
    'scan-200k': {
      work: 'All `entries`, per row',
      items: keys,
      runsOnce: true,
      ringspun: async ({ bucket }) => check(await countAsync(bucket.entries()), keys),
      lmdb: ({ db }) => check(countSync(db.getRange()), keys),
      redis: async ({ client }) =>
        check(await scanRedis(client, (found) => redisValues(client, found)), keys),
    },
    ...prefixRows(keys, keyOrder),
    range10: rangeOf(10, keys, keyOrder),
    'range10-x64': { ...concurrent(rangeOf(10, keys, keyOrder)), warmUp: 1 },
    range10k: {
      ...rangeOf(long, keys, keyOrder),
      work: `\`range\` of ${counted(long)}, per row`,
      items: long,
    },
    'index-range10': indexRange(keys),
  }
}

function lifeCycleRows(keys) {
  const get = getAmong(keys)
  const thousandTimes = (call) => async (store) => {
    for (let i = 0; i < 1_000; i++) await call(store)
  }
  const close = ({ shutDown }) => shutDown()
  return {
    'close-200k': { work: '`close`', runsOnce: true, ringspun: close, lmdb: close },
    'open-200k': { ...get, work: 'Open and one `get`', runsOnce: true, needs: 'closed' },
    'first-1000-gets': {
      work: 'The next 1,000 gets, per `get`',
      items: 1_000,
      runsOnce: true,
      needs: 'reopened',
      setup: get,
      ringspun: thousandTimes(get.ringspun),
      lmdb: thousandTimes(get.lmdb),
      redis: thousandTimes(get.redis),
    },
    'clear-200k': {
      work: '`clear`',
      runsOnce: true,
      setup: { ringspun: ({ settle }) => settle({ hasJustOpened: true }) },
      ringspun: async ({ bucket }) => check(await bucket.clear(), keys),
      lmdb: ({ db }) => db.clearAsync(),
      redis: ({ client }) => client.flushdb('SYNC'),
    },
  }
}

const jsonLines = (entries) => Array.from(entries, (entry) => `${stringify(entry)}\n`).join('')

async function importLines({ dir, load }) {
  const rows = []
  for await (const line of createInterface(createReadStream(`${dir}/in.jsonl`))) {
    const { key, value } = parse(line)
    rows.push([key, value])
  }
  await load(rows)
}

const backUpTo = (name) => ({
  ringspun: ({ cluster, dir }) => cluster.admin.backup(`${dir}/${name}`),
  lmdb({ root, dir }) {
    mkdirSync(`${dir}/${name}`)
    return root.backup(`${dir}/${name}`, true)
  },
  redis: ({ client }) => client.save(),
})

/** Redis restores by starting a server on a copy of its snapshot. */
async function restoreRedis({ dir, serverDir }, keys) {
  mkdirSync(`${dir}/restored/redis`, { recursive: true })
  copyFileSync(`${serverDir}/dump.rdb`, `${dir}/restored/redis/dump.rdb`)
  const { client, close } = await openRedis(`${dir}/restored`)
  check(await client.dbsize(), keys)
  await close()
}

function fileRows(keys) {
  const row = (work) => ({ work: `${work} of ${counted(keys)}, per row`, items: keys, runsOnce: true })
  const newEntries = () => rowsOf(keys).map(([key, value]) => ({ key: `i${key}`, value }))
  return {
    export30k: {
      ...row('`ringspun export`'),
      ringspun: ({ command, dir }) => command('export', 'rows', `${dir}/out.jsonl`, '--dir', `${dir}/data`),
      lmdb: ({ db, dir }) => writeFileSync(`${dir}/out.jsonl`, jsonLines(db.getRange())),
      redis: ({ client, dir }) =>
        scanRedis(client, async (found) => {
          const entries = (await redisValues(client, found)).map((value, at) => ({ key: found[at], value }))
          appendFileSync(`${dir}/out.jsonl`, jsonLines(entries))
        }),
    },
    backup30k: { ...row('Backup'), ...backUpTo('backup') },
    restore30k: {
      ...row('`ringspun restore`'),
      setup: backUpTo('to-restore'),
      ringspun: ({ command, dir }) => command('restore', `${dir}/to-restore`, '--dir', `${dir}/restored`),
      redis: (store) => restoreRedis(store, keys),
    },
    import30k: {
      ...row('`ringspun import`'),
      setup: forAllStores(({ dir }) => writeFileSync(`${dir}/in.jsonl`, jsonLines(newEntries()))),
      ringspun: ({ command, dir }) => command('import', 'rows', `${dir}/in.jsonl`, '--dir', `${dir}/data`),
      lmdb: importLines,
      redis: importLines,
    },
  }
}

/** Returns the groups, with the large data sets at `percent` of their size. Each starts with `keys` rows. */
export function groupsAt(percent) {
  const scaled = (keys) => (keys * percent) / 100
  const group = (mode, keys, rows) => ({ mode, keys, rows })
  const inAllModes = (groupOf) => Object.keys(modes).map(groupOf)
  const reopened = (keys, rows) => ({ ...group('lww', keys, rows), isReopened: true })
  const [large, few, file] = [200_000, 20_000, 30_000].map(scaled)
  const collections = { ...mapRows(10), ...setRows(10), ...mapRows(10_000), ...setRows(10_000) }
  return [
    ...inAllModes((mode) => group(mode, smallKeys, keyRows(mode))),
    group('lww', 10, { 'put-indexed-x64': concurrent(indexedPut) }),
    group('lww', 10, { 'put-20-a-second': { ...put, work: '`put`, twenty a second', pauseMs: 50 } }),
    group('lww', 10, concurrentAndSingle('put-and-watch', putAndWatch())),
    group('exact', 10, {
      ...concurrentAndSingle('transaction', transaction),
      ...concurrentAndSingle('lock', lock),
    }),
    group('lww', 10, { ...concurrentAndSingle('counter', counter), ...collections }),
    group('exact', 10, { counter, ...setRows(10_000) }),
    group('exact', smallKeys, { 'range10-2k': rangeOf(10, smallKeys, keyOrderOf(smallKeys)) }),
    reopened(large, { ...listingRows(large), ...lifeCycleRows(large) }),
    group('exact', 0, { putMany20k: bulkLoad(few) }),
    ...['lww', 'siblings'].map((mode) => group(mode, 0, { putMany100k: bulkLoad(scaled(100_000)) })),
    ...inAllModes((mode) => group(mode, few, { deleteMany20k: bulkDelete(few) })),
    reopened(file, fileRows(file)),
  ]
}
