// The rows for transactions, locks, watches and messages.

import { deepEqual, equal, ok } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { dayMs } from '../fixture.mjs'

const accountsOf = ({ bucket, key }) => ['from', 'to'].map((side) => [bucket('bank'), `${key}-${side}`])
const pay = ([from = 0, to = 0]) => [from - 1, to + 1]
const transact = (cell, change, options) =>
  cell.cluster.update(accountsOf(cell), change, { ...cell.waits, ...options })

async function balancesOf(cell) {
  const results = await cell.bucket('bank').getMany(accountsOf(cell).map(([, key]) => key))
  return results.map(({ value = 0 }) => value)
}

const payment = {
  isPinned: true,
  state: balancesOf,
  before: [0, 0],
  after: [-1, 1],
  // The witness uses the default timeout. A longer one could outwait a lock that blocks ordinary callers.
  reuse: (cell) => transact(cell, pay, { timeout: undefined }),
}

/** Causes two conflicts, after which a transaction runs its function while it holds the locks. */
function underLocks(cell, work) {
  const [[bank, from]] = accountsOf(cell)
  let tries = 0
  return transact(cell, async (values) => {
    if (++tries > 2) return work(values)
    await bank.put(from, 0, cell.waits)
    return [0, 0]
  })
}

const lock = ({ cluster, key, waits, lockTtl }, work) => cluster.lock(key, work, { ...waits, ttl: lockTtl })
const takeLock = async (cell) => equal(await lock(cell, () => 'done'), 'done')

/** @type {import('./row.js').Rows} */
export const coordinationRows = {
  transaction: {
    ...payment,
    covers: ['Transacting.update'],
    delaysClose: true,
    call: async (cell) => deepEqual((await transact(cell, pay)).values, [-1, 1]),
  },
  'transaction with a slow function': {
    ...payment,
    suspends: true,
    call: (cell) => transact(cell, (values) => cell.halfway().then(() => pay(values))),
  },
  'transaction that holds its locks': {
    ...payment,
    suspends: true,
    call: (cell) => underLocks(cell, (values) => cell.halfway().then(() => pay(values))),
  },
  'transaction with an id': {
    ...payment,
    call: (cell) => transact(cell, pay, { id: cell.key }),
    reuse: async (cell) => deepEqual((await transact(cell, pay, { id: cell.key })).values, [-1, 1]),
  },
  'transaction that removes and expires': {
    ...payment,
    covers: ['TransactionWrites.remove', 'TransactionWrites.expiring'],
    prepare: (cell) => transact(cell, () => [5, 0]),
    call: (cell) => transact(cell, (_, { remove, expiring }) => [remove(), expiring(5, { ttl: dayMs })]),
    before: [5, 0],
    after: [0, 5],
  },
  'transaction that only reads': {
    isRead: true,
    prepare: (cell) => transact(cell, () => [-1, 1]),
    call: async (cell) => deepEqual((await transact(cell, () => undefined)).values, [-1, 1]),
  },
  'put of a locked key': {
    ...payment,
    suspends: true,
    after: [0, 5],
    async call(cell) {
      const [, [bank, to]] = accountsOf(cell)
      let put
      const locking = underLocks(cell, () => {
        put ??= bank.put(to, 5, cell.waits)
        put.catch(() => {})
        return cell.halfway()
      })
      await Promise.allSettled([locking])
      await (put ?? locking)
    },
  },
  'loop around a transaction': {
    suspends: true,
    prepare: (cell) => transact(cell, () => [-1, 1]),
    async call(cell) {
      const balances = []
      for await (const { value } of cell
        .bucket('bank')
        .range({ ...cell.waits, prefix: `${cell.key}-`, limit: 1 }))
        if (balances.push(value) === 1) await cell.halfway().then(() => transact(cell, pay))
      deepEqual(balances, [-1, 1])
    },
  },
  // In a new directory, this row comes before the first lock.
  'listing of locks': {
    isRead: true,
    async call({ cluster, key, waits }) {
      equal(await cluster.bucket('ringspun.locks').count({ ...waits, prefix: key }), 0)
    },
  },
  lock: {
    covers: ['Locking.lock'],
    // The timeout limits the wait for other owners. A request to the nodes always gets a few seconds.
    accepts: ['signal'],
    isPinned: true,
    suspends: true,
    call: async (cell) => ok((await lock(cell, ({ token }) => cell.halfway().then(() => token))) > 0),
    reuse: takeLock,
  },
  'contended lock': {
    accepts: ['signal'],
    suspends: true,
    async call(cell) {
      const owners = new Set()
      const work = async (held) => {
        ok(
          [...owners].every(({ signal }) => signal.aborted),
          'the lock has two owners',
        )
        owners.add(held)
        await cell.halfway().then(() => sleep(2))
        owners.delete(held)
      }
      const calls = [1, 2, 3].map(() => lock(cell, work))
      await Promise.allSettled(calls)
      await Promise.all(calls)
    },
    reuse: takeLock,
  },
  watch: {
    covers: ['Watchable.watch'],
    suspends: true,
    accepts: ['signal'],
    async call({ bucket, key, waits, halfway }) {
      const latest = bucket('latest')
      for await (const event of latest.watch({ prefix: key, keyType: 'text', signal: waits.signal })) {
        if (event.type !== 'missed') return deepEqual(event, { type: 'put', key })
        await halfway()
        await latest.put(key, 1, waits)
      }
      await expectRefusal(latest.get(key, waits))
    },
  },
  publish: {
    covers: ['Messaging.publish'],
    isRead: true,
    call: async ({ cluster, key, waits }) => equal(await cluster.publish(key, 'news', waits), 0),
  },
  subscribe: {
    covers: ['Messaging.subscribe'],
    isRead: true,
    suspends: true,
    accepts: ['signal'],
    async call({ cluster, key, waits, halfway }) {
      const messages = await cluster.subscribe(key, { signal: waits.signal })
      try {
        await halfway()
        const next = messages.next()
        // Delivery is at most once, so the message is repeated until it arrives.
        do await cluster.publish(key, 'news', waits)
        while ((await Promise.race([next, sleep(100)])) === undefined)
        const { done, value } = await next
        if (done) await expectRefusal(cluster.publish(key, 'news', waits))
        equal(String(value.message), 'news')
      } finally {
        await messages.return()
      }
    },
    async reuse({ cluster, key, waits }) {
      while ((await cluster.publish(key, 'news', waits)) > 0) await sleep(50)
    },
  },
}

/** A stream of events ends only after an abort or a close, and either of them makes the next request fail. */
async function expectRefusal(request) {
  await request
  ok(false, 'the events have ended although the cluster is open')
}
