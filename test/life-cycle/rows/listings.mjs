// The rows for counts, pages and loops, on a bucket without transactions and on one that has had them.

import { deepEqual, equal } from 'node:assert/strict'

const paged = { keyType: 'text', limit: 5 }

/** Runs a loop that is suspended after its first item, and checks that it yields every key once. */
async function checkLoop(items, { halfway, listed }) {
  const keys = []
  for await (const item of items) if (keys.push(item.key ?? item) === 1) await halfway()
  deepEqual(keys.sort(), listed)
}

function rowsFor(name) {
  const count = async ({ bucket, waits, listed }) => equal(await bucket(name).count(waits), listed.length)
  const loop = (method, options) => ({
    suspends: true,
    call: (cell) => checkLoop(cell.bucket(name)[method]({ ...cell.waits, ...paged, ...options }), cell),
  })
  const page =
    (options) =>
    async ({ bucket, waits, listed }) => {
      const { entries } = await bucket(name).range({ ...waits, ...paged, ...options })
      deepEqual(
        entries.map(({ key }) => key),
        listed.slice(0, paged.limit),
      )
    }
  const nestedLoops = (cell, depth) =>
    depth === 0
      ? cell.halfway()
      : loop('entries').call({ ...cell, halfway: () => nestedLoops(cell, depth - 1) })
  const rows = {
    range: { covers: ['Ranges.range'], call: page({}) },
    'range of an index': { call: page({ index: 'byRank' }) },
    count: { covers: ['Bucket.count'], call: count },
    'count of a range': {
      async call({ bucket, waits, listed }) {
        equal(await bucket(name).count({ ...waits, index: 'byRank', from: 2 }), listed.slice(2).length)
      },
    },
    scan: {
      covers: ['Bucket.scan'],
      suspends: true,
      call: (cell) => checkLoop(scanAll(cell.bucket(name), cell.waits), cell),
    },
    getMany: {
      async call({ bucket, waits, listed }) {
        const results = await bucket(name).getMany([...listed, 'missing'], waits)
        deepEqual(
          results.map(({ value }) => value?.rank),
          [...listed.keys(), undefined],
        )
      },
    },
    'loop over keys': { covers: ['Bucket.keys'], ...loop('keys') },
    'loop over entries': { covers: ['Bucket.entries'], ...loop('entries') },
    'loop over a range': loop('range', { index: 'byRank' }),
    'sixteen loops': {
      suspends: true,
      waves: ['suspended'],
      call: (cell) => nestedLoops(cell, 16),
      // A long timeout could outwait the snapshots of dead readers.
      reuse: (cell) => count({ ...cell, waits: {} }),
    },
  }
  return Object.entries(rows).map(([title, row]) => [`${title} (${name})`, { ...row, isRead: true }])
}

async function* scanAll(bucket, waits) {
  let cursor
  do {
    const page = await bucket.scan({ ...waits, ...paged, cursor })
    yield* page.entries
    cursor = page.cursor
  } while (cursor !== undefined)
}

/** @type {import('./row.js').Rows} */
export const listingRows = {
  ...Object.fromEntries([...rowsFor('catalog'), ...rowsFor('ledger')]),
  'range that waits': {
    isRead: true,
    async call({ bucket, key, waits }) {
      deepEqual((await bucket('catalog').range({ ...waits, prefix: key, wait: 100 })).entries, [])
    },
  },
}
