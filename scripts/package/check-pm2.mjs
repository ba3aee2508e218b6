// Checks a shared cluster under a real process manager. It installs PM2 and the tarball into an empty
// directory, starts four workers of a small server in cluster mode, and reloads them repeatedly while clients
// write and read. No request may be refused, and no acknowledged write may be lost. This takes a few minutes,
// mostly to install. `node scripts/package/check-pm2.mjs 10` reloads ten times.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const root = fileURLToPath(new URL('../..', import.meta.url))
const reloads = Number(process.argv[2] ?? 5)
const home = mkdtempSync(join(tmpdir(), 'ringspun-pm2-'))
const port = 20_000 + (process.pid % 20_000)
const say = (text) => process.stdout.write(`${text}\n`)

const files = {
  'package.json': '{ "name": "app", "private": true, "type": "module" }',
  // PM2 stops a worker with SIGINT, after its replacement has reported that it is ready.
  'server.js': `
    import { createServer } from 'node:http'
    import { Server } from 'node:net'
    import { Cluster } from 'ringspun'
    const cluster = await Cluster.open({ dir: './data', shared: true, nodes: 3, conflicts: 'last-write-wins' })
    const counts = cluster.bucket('counts')
    const pages = cluster.cache('pages', { ttl: 600_000 })
    const server = createServer(async (request, response) => {
      const [, key, value] = request.url.split('/')
      try {
        if (value !== undefined) await counts.put(key, Number(value))
        const page = await pages.getOrSet('page', () => process.hrtime.bigint().toString())
        const { value: found } = await counts.get(key)
        response.end(JSON.stringify({ pid: process.pid, page, found }))
      } catch (error) {
        response.writeHead(500).end(String(error))
      }
    })
    server.listen(${port}, '127.0.0.1', () => process.send('ready'))
    process.once('SIGINT', () => {
      // An HTTP server's own close() also resets the connections whose request it has yet to read.
      Server.prototype.close.call(server, async () => {
        await cluster.close()
        process.exit()
      })
    })`,
  'ecosystem.config.cjs': `module.exports = { apps: [{
    name: 'shop', script: './server.js', exec_mode: 'cluster', instances: 4, wait_ready: true, kill_timeout: 10000, listen_timeout: 20000,
  }] }`,
}

async function run(command, args, cwd = home) {
  const began = Date.now()
  const env = { ...process.env, PM2_HOME: join(home, 'pm2') }
  const { stdout } = await promisify(execFile)(command, args, { cwd, env, timeout: 300_000 })
  say(`  ok    ${command} ${args[0]} (${((Date.now() - began) / 1000).toFixed(1)} s)`)
  return stdout
}

function check(name, isTrue) {
  say(`  ${isTrue ? 'ok   ' : 'FAIL '} ${name}`)
  if (!isTrue) process.exitCode = 1
}

let isOver = false
const workers = new Set()
const pages = new Set()
const failures = []
let requests = 0
let slowestMs = 0

async function ask(path) {
  const began = performance.now()
  const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { connection: 'close' } })
  slowestMs = Math.max(slowestMs, performance.now() - began)
  requests++
  const text = await answer.text()
  if (answer.status !== 200) throw new Error(text)
  const { pid, page, found } = JSON.parse(text)
  workers.add(pid)
  pages.add(page)
  return found
}

/** Writes increasing numbers, and reads each one back through an arbitrary worker. */
async function visit(key) {
  for (let number = 1; !isOver; number++) {
    try {
      await ask(`/${key}/${number}`)
      const found = await ask(`/${key}`)
      if (found !== number) failures.push(`${key}: wrote ${number}, read ${found}`)
    } catch (error) {
      failures.push(`${key}: ${error.cause ?? error.message}`)
    }
  }
}

const pm2 = join(home, 'node_modules', '.bin', 'pm2')
try {
  const packing = ['pack', '--json', '--ignore-scripts', '--pack-destination', home]
  const [{ filename }] = JSON.parse(await run('npm', packing, root))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(home, name), text)
  await run('npm', ['install', '--no-audit', '--no-fund', 'pm2', join(home, filename)])
  await run(pm2, ['start', 'ecosystem.config.cjs'])
  try {
    const visitors = Array.from({ length: 8 }, (_, index) => visit(`visitor-${index}`))
    for (let round = 0; round < reloads; round++) {
      await run(pm2, ['reload', 'shop'])
      await sleep(500)
    }
    isOver = true
    await Promise.all(visitors)
    say(`  ${requests} requests, the slowest took ${slowestMs.toFixed(0)} ms`)
    check(`all workers were replaced: ${workers.size}`, workers.size >= 4 * (reloads + 1))
    check(
      `every request succeeded, and every write was read back: ${failures.slice(0, 5).join('; ')}`,
      failures.length === 0,
    )
    check('the cache outlived all workers', pages.size === 1)
  } finally {
    await run(pm2, ['kill'])
  }
} finally {
  // The holder process exits shortly after the last worker.
  await sleep(3_000)
  rmSync(home, { recursive: true, force: true })
}
