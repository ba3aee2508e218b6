// A load test of the tutorial's link shortener: visits, new links and listings, and a check of the counters.
//
//     npx ringspun load --workload examples/load/links.mjs --target cluster: --keys 1000 --rate 500

import assert from 'node:assert/strict'

const pick = (random, count) => Math.floor(random() * count)
const linkOf = (number) => ({ url: `https://example.com/${number}`, owner: `user${number % 100}` })

export const workload = {
  open: ({ cluster }) => ({
    links: cluster.bucket('links', { indexes: { byOwner: ['owner'] } }),
    clicks: cluster.bucket('clicks'),
  }),
  async setup({ keys }, { links }) {
    const entries = Array.from({ length: keys }, (_, number) => [`link${number}`, linkOf(number)])
    await links.putMany(entries, { timeout: 600_000 })
  },
  operations: {
    visit: {
      weight: 18,
      async run({ random, keys }, { links, clicks }) {
        const name = `link${pick(random, keys)}`
        assert.ok((await links.get(name)).value, `${name} is missing`)
        await clicks.counter(name).add()
      },
    },
    shorten: ({ random }, { links }) =>
      links.put(`new${pick(random, 1e9)}-${pick(random, 1e9)}`, linkOf(pick(random, 100)), {
        condition: 'absent',
      }),
    list: ({ random }, { links }) =>
      links.range({ index: 'byOwner', equals: [`user${pick(random, 100)}`], limit: 20 }),
  },
  checks: {
    async 'every click is counted once'({ calls: { visit } }, { clicks }) {
      let sum = 0
      for await (const { value } of clicks.entries()) sum += value
      const isRight = sum >= visit.acknowledged && sum <= visit.acknowledged + visit.indeterminate
      assert.ok(isRight, `${sum} clicks for ${visit.acknowledged} visits`)
    },
  },
}
