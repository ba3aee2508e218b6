// PostgreSQL holds the data, and each host caches the rows that it reads. The home carries only the
// invalidations. Here, the hosts are two clusters in one process, and psql stands in for a database driver.
// The program creates and drops the table example_prices, and leaves the stream example-prices-0 behind.
// Run it with: node examples/outgrow/database.mjs postgresql://HOST/DATABASE NATS_HOST:PORT

import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { promisify } from 'node:util'
import { connect } from '@nats-io/transport-node'
import { Cluster } from 'ringspun'
import { jetstream } from 'ringspun/jetstream'

const [database, ...servers] = process.argv.slice(2)
if (servers.length === 0) throw new Error('pass the URL of a database, and the address of a NATS server')
const root = mkdtempSync(join(tmpdir(), 'ringspun-'))
process.once('exit', () => rmSync(root, { recursive: true, force: true }))

const query = async (sql) => (await promisify(execFile)('psql', ['-XAt', '-c', sql, database])).stdout
await query('CREATE TABLE example_prices AS SELECT generate_series(1, 1000) AS id, 10 AS price')

async function openHost(host) {
  const home = jetstream({ name: 'example-prices', connect: () => connect({ servers }) })
  const cluster = await Cluster.open({ dir: join(root, host), home })
  const prices = cluster.cache('prices', { ttl: 600_000, home: 'all' })
  await cluster.ready()
  return { cluster, prices }
}
const [oslo, rome] = [await openHost('oslo'), await openHost('rome')]

let queries = 0
const priceOn = ({ prices }) =>
  prices.getOrSet('7', async () => {
    queries++
    return Number(await query('SELECT price FROM example_prices WHERE id = 7'))
  })
for (let reads = 0; reads < 500; reads++) await Promise.all([oslo, rome].map(priceOn))
console.log(`1000 reads on two hosts took ${queries} queries. The price is ${await priceOn(rome)}.`)

// Invalidate after the commit. Otherwise, a host could load the old row again.
await query('UPDATE example_prices SET price = 12 WHERE id = 7')
await oslo.prices.delete('7')
while ((await priceOn(rome)) === 10) await wait(10)
console.log(`Oslo changes the row, and Rome soon reads ${await priceOn(rome)}.`)

await query('DROP TABLE example_prices')
await Promise.all([oslo, rome].map(({ cluster }) => cluster.close()))
