// The common configuration: three replicas, with read and write quorums of two (Dynamo, section 6). This is a
// tour of get, put, delete and scan.
// Run it with: node examples/common.mjs

import { setTimeout as wait } from 'node:timers/promises'
import { Cluster } from 'ringspun'

const cluster = await Cluster.open()
const users = cluster.bucket('users', { conflicts: 'last-write-wins', n: 3, r: 2, w: 2 })

const written = await users.put('ann', { city: 'Oslo' })
console.log(`Look: ${written.w} replicas were stored when put returned; the third follows.`)
console.log('get:', (await users.get('ann')).value)
console.log('get of a missing key:', (await users.get('bob')).value)

const first = await users.put('bob', { city: 'Rome' }, { condition: 'absent' }).then(() => 'written')
const second = await users.put('bob', { city: 'Bari' }, { condition: 'absent' }).catch(({ code }) => code)
console.log(`put, if absent: ${first}, then ${second}`)

const { existed } = await users.delete('bob')
console.log(`delete: bob existed: ${existed}. Now:`, (await users.get('bob')).value)

await users.putMany(Array.from({ length: 1000 }, (_, i) => [`user ${i}`, { number: i }]))
let entries = 0
let cursor
do {
  const page = await users.scan({ cursor, limit: 100 })
  entries += page.entries.length
  cursor = page.cursor
} while (cursor !== undefined)
console.log(`scan: ${entries} entries, in pages of about 100.`)

console.log('\nNow a node is killed, while all users are read and written.')
cluster.faults.kill(3)
const keys = Array.from({ length: 1000 }, (_, i) => `user ${i}`)
const found = await users.getMany(keys)
await users.putMany(found.map(({ value }) => [`user ${value.number}`, { number: value.number + 1 }]))
console.log('Look: every request succeeded, because two replicas are enough.')
const isBack = ({ node, state, generation }) => node === 3 && state === 'up' && generation > 1
while (!cluster.status().nodes.some(isBack)) await wait(50)
console.log('The node restarted automatically.')

await cluster.close()
