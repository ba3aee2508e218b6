// Starts the shop (server.mjs) on one host or on several, and sends each request to the next host. Here, a
// host is a process with its own data directory. The output is the same for any number of hosts.
// Run it with: node examples/shop/run.mjs 3

import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as wait } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const count = Number(process.argv[2] ?? 1)
if (!Number.isInteger(count) || count < 1) throw new Error('the argument is the number of hosts, such as 3')
const dir = mkdtempSync(join(tmpdir(), 'ringspun-'))
const PRICE_FILE = join(dir, 'price')
const children = []
process.once('exit', () => {
  for (const { child } of children) child.kill('SIGKILL')
})
const times = (length, run) => Promise.all(Array.from({ length }, (_, index) => run(index)))

/** Resolves to the address that a child process prints when it is listening. */
async function addressOf(child, output) {
  await once(child, 'spawn')
  children.push({ child, exited: once(child, 'exit') })
  for await (const line of createInterface(output)) {
    const [address] = /127\.0\.0\.1:\d+/.exec(line) ?? []
    if (address) return address
  }
  throw new Error(`${child.spawnargs.join(' ')} exited before it was listening`)
}

function startNats() {
  const options = ['--jetstream', '--store_dir', join(dir, 'nats'), '--addr', '127.0.0.1', '--port', '-1']
  const child = spawn('nats-server', options, { stdio: ['ignore', 'ignore', 'pipe'] })
  return addressOf(child, child.stderr).catch(({ message }) => {
    throw new Error(`Several hosts need nats-server 2.10.23 or later: ${message}`)
  })
}

async function startHosts() {
  const common = { PRICE_FILE, SESSION_SECRET: randomUUID(), NATS_URL: count > 1 ? await startNats() : '' }
  const program = fileURLToPath(new URL('server.mjs', import.meta.url))
  return times(count, (index) => {
    const env = { ...process.env, ...common, DATA_DIR: join(dir, `host-${index}`) }
    const child = spawn(process.execPath, [program], { env, stdio: ['ignore', 'pipe', 'inherit'] })
    return addressOf(child, child.stdout)
  })
}

async function visit(hosts) {
  let turn = 0
  const get = async (path, headers = {}) => {
    const response = await fetch(`http://${hosts[turn++ % count]}/${path}`, { headers })
    if (!response.ok) throw new Error(`/${path} failed: ${await response.text()}`)
    if (response.headers.has('set-cookie')) headers.cookie = response.headers.get('set-cookie').split(';')[0]
    return response.json()
  }
  /** Returns the distinct responses of all hosts. Invalidations and messages take a moment to reach them. */
  const everywhere = async (path, expected) => {
    for (const until = Date.now() + 30_000; ; await wait(20)) {
      const responses = [...new Set((await times(count, () => get(path))).map(String))].join(' or ')
      if (responses === expected || Date.now() > until) return responses
    }
  }

  const ann = {}
  await get('login/ann', ann)
  for (let item = 1; item < 10; item++) await get(`add/${item}`, ann)
  console.log(`Session: ${await get('me', ann)} adds 10 items, and has ${await get('add/10', ann)}.`)
  await get('logout', ann)
  console.log('After the logout, three requests find:', await times(3, () => get('me', ann)))

  const allowed = (await times(45, () => get('search'))).filter(Boolean)
  console.log(`Rate limit of 10: ${allowed.length} of 45 searches are allowed.`)
  console.log(
    `Counter: 30 visitors get ${new Set(await times(30, () => get('visit'))).size} different numbers.`,
  )
  const given = (await times(30, (index) => get(`register/user-${Math.floor(index / 3)}`))).filter(Boolean)
  console.log(`Unique names: 30 visitors compete for 10 names, and ${given.length} get one.`)

  console.log(`Cache: the lamp costs ${await everywhere('price', '100')}.`)
  await times(9, () => get('raise'))
  console.log(
    `Lock and invalidation: after 9 increases at once, it costs ${await everywhere('price', '109')}.`,
  )
  await get('announce/sale')
  console.log(`Message: every subscriber has received "${await everywhere('news', 'sale')}".`)
}

try {
  writeFileSync(PRICE_FILE, '100')
  await visit(await startHosts())
} catch (error) {
  console.error(error.message)
  process.exitCode = 1
}
// The hosts stop before NATS, so that they can upload their last writes.
for (const { child, exited } of children.reverse()) {
  child.kill()
  await exited
}
rmSync(dir, { recursive: true, force: true })
