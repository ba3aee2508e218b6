// Takes a shared cluster from three nodes to five and back with the commands of the manual, under traffic to
// a bucket and a cache, and kills the holder once on the way. It checks every answer, and the final copies.
//
//     node scripts/chaos/grow-and-shrink.mjs [KEYS]

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Cluster } from '../../dist/index.js'
import { holderPid } from '../../dist/processes/holder-folder.js'
import { random, say, sleep } from './tools.mjs'

const keys = Number(process.argv[2] ?? 200_000)
const entries = Math.ceil(keys / 20)
const dir = mkdtempSync(join(tmpdir(), 'ringspun-members-'))
const program = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
const command = (...args) => promisify(execFile)(process.execPath, [program, ...args, '--dir', dir])
const cluster = await Cluster.open({ dir, shared: true, nodes: 3, timeout: 60_000 })
const users = cluster.bucket('users', { conflicts: 'last-write-wins' })
const cache = cluster.cache('rights', { ttl: 86_400_000 })
const counts = { checked: 0, wrong: 0, failed: 0, cacheMisses: 0 }
/** The current value of each changed key. After a failed write it is unknown, and the key is left alone. */
const [userValues, cacheValues] = [new Map(), new Map()]
const unknown = Symbol('unknown')
let isRunning = true

function check(values, key, found) {
  const expected = values.has(key) ? values.get(key) : 0
  if (expected === unknown) return
  counts.checked++
  if (found === expected) return
  if (values === cacheValues && found === undefined) return void counts.cacheMisses++
  counts.wrong++
  say(`${key} is ${found} instead of ${expected}`)
}

async function change(values, key, value, write) {
  if (values.get(key) === unknown) return
  values.set(key, unknown)
  await write()
  values.set(key, value)
}

async function visit(step) {
  const [user, right] = [`user ${random(keys)}`, `right ${random(entries)}`]
  check(userValues, user, (await users.get(user)).value)
  await change(userValues, user, step, () => users.put(user, step))
  check(cacheValues, right, await cache.get(right))
  if (step % 2 === 0) await change(cacheValues, right, step, () => cache.set(right, step))
  else await change(cacheValues, right, undefined, () => cache.delete(right))
}

async function traffic() {
  for (let step = 1; isRunning; await sleep(10)) await visit(step++).catch(() => counts.failed++)
}

async function until(what, isDone) {
  for (const end = Date.now() + 1_200_000; !(await isDone()); await sleep(5_000))
    assert.ok(Date.now() < end, `it never happened that ${what}`)
  say(`${Math.round(performance.now() / 1000)} s: ${what}`)
}

async function changeMembers(plan, killsHolder = false) {
  await command('plan', ...plan)
  await command('commit')
  if (killsHolder) {
    await sleep(keys / 40)
    const holder = holderPid(join(dir, 'processes'))
    assert.ok(holder > 0, 'the holder has not recorded its process ID')
    process.kill(holder, 'SIGKILL')
  }
  const hasEnded = ({ stdout }) => JSON.parse(stdout).isChanging === false
  await until(`"${plan.join(' ')}" ended`, () => command('transfers', '--json').then(hasEnded, () => false))
}

try {
  for (let from = 0; from < keys; from += 5_000)
    await users.putMany(
      Array.from({ length: Math.min(5_000, keys - from) }, (_, at) => [`user ${from + at}`, 0]),
    )
  await Promise.all(Array.from({ length: entries }, (_, at) => cache.set(`right ${at}`, 0)))
  const running = traffic()
  await changeMembers(['join'])
  await changeMembers(['join'], true)
  for (const node of ['5', '4']) await changeMembers(['leave', node])
  isRunning = false
  await running
  let listed = 0
  for await (const { key, value } of users.entries()) {
    listed++
    check(userValues, String(key), value)
  }
  for (let at = 0; at < entries; at++) check(cacheValues, `right ${at}`, await cache.get(`right ${at}`))
  say(JSON.stringify(counts))
  assert.deepEqual({ listed, wrong: counts.wrong }, { listed: keys, wrong: 0 })
  // Every entry gets a value again, so that the number of objects is known exactly.
  await Promise.all(Array.from({ length: entries }, (_, at) => cache.set(`right ${at}`, 0)))
  const objects = () => cluster.status().nodes.reduce((sum, node) => sum + node.objects, 0)
  say(`the nodes have ${objects()} objects`)
  await until(`exactly ${3 * keys + entries} objects remained`, () => objects() === 3 * keys + entries)
  await until(
    'three stores remained',
    () => readdirSync(dir).filter((name) => /^node-\d+$/.test(name)).length === 3,
  )
} finally {
  isRunning = false
  await cluster.close()
  await command('stop').catch(() => {})
  rmSync(dir, { recursive: true, force: true })
}
