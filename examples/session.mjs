// Web sessions: the last write wins, and a session expires unless it is renewed (Dynamo, section 6).
// Run it with: node examples/session.mjs

import { setTimeout as wait } from 'node:timers/promises'
import { Cluster } from 'ringspun'

const minutes = 60_000
const cluster = await Cluster.open()
const sessions = cluster.bucket('sessions', {
  conflicts: 'last-write-wins',
  n: 3,
  r: 2,
  w: 2,
  ttl: 30 * minutes,
})

console.log('Ann logs in, and then changes the language in two tabs at the same time.')
await sessions.put('ann', { language: 'en' })
await Promise.all([sessions.put('ann', { language: 'no' }), sessions.put('ann', { language: 'it' })])
const { values, expiresAt } = await sessions.get('ann')
console.log(`Look: ${values.length} version is left, from the later click:`, values[0])
console.log(
  `It expires in ${Math.round((expiresAt - Date.now()) / minutes)} minutes, unless a click renews it.`,
)

console.log('\nA thousand visitors arrive, with sessions that expire after 5 seconds. One of them logs in.')
const started = Date.now()
const visitors = Array.from({ length: 1000 }, (_, i) => [`visitor ${i}`, { language: 'en' }])
await sessions.putMany(visitors, { ttl: 5000 })
await sessions.expire('visitor 7', Date.now() + 30 * minutes)

while ((await sessions.count()) > 2) await wait(100)
console.log(`Look: ${((Date.now() - started) / 1000).toFixed(1)} seconds later, two sessions are left:`)
const left = []
for await (const key of sessions.keys({ keyType: 'text' })) left.push(key)
console.log(left.sort())

await cluster.close()
