// Checks the NestJS and Nitro recipes of docs/guides/adapters.md against the real frameworks. It installs
// each framework and the packed package into an empty folder, builds the application, and checks that two
// server processes share their cached responses and shut down by themselves. Nitro also runs in development
// mode. scripts/package/check-package.mjs runs it with the packed file:
//
//     node scripts/package/check-shared-caches.mjs ringspun-0.10.0.tgz

import { notStrictEqual, ok, strictEqual } from 'node:assert'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { freePorts } from '../servers/program.mjs'
import { emptyFolder, installing, root, run, say } from './tools.mjs'
import { pinned } from './versions.mjs'

const packed = resolve(process.argv[2])
const guide = readFileSync(join(root, 'docs/guides/adapters.md'), 'utf8')
const recipes = new Map(
  [...guide.matchAll(/^```ts\n\/\/ (\S+)\n([\s\S]+?)^```$/gm)].map(([, ...rest]) => rest),
)
const temporary = mkdtempSync(join(tmpdir(), 'ringspun-shared-caches-'))
const servers = new Set()
const waitMsMax = 120_000
process.once('exit', () => {
  for (const server of servers) server.kill('SIGKILL')
  rmSync(temporary, { recursive: true, force: true })
})

/** Creates an application from its folder in scripts/package/shared-caches, and a recipe of the guide. */
function install(name, recipe, packages) {
  const cwd = emptyFolder(temporary, name)
  cpSync(join(root, 'scripts/package/shared-caches', name), cwd, { recursive: true })
  mkdirSync(dirname(join(cwd, recipe)), { recursive: true })
  writeFileSync(join(cwd, recipe), recipes.get(recipe))
  run('npm', [...installing, '--legacy-peer-deps', ...packages, packed], { cwd })
  return cwd
}

/** Starts a server on loopback. Requests go only to the address that the server itself has reported. */
async function serve(cwd, args) {
  const [port] = await freePorts(1)
  const env = { ...process.env, HOST: '127.0.0.1', PORT: String(port), NO_COLOR: '1', TEST: '', NODE_ENV: '' }
  const server = spawn(process.execPath, args, { cwd, env })
  servers.add(server)
  let log = ''
  for (const stream of [server.stdout, server.stderr]) stream.on('data', (text) => (log += text))
  const url = `http://127.0.0.1:${port}`
  const waitFor = async (pattern) => {
    for (const end = Date.now() + waitMsMax; !log.includes(pattern); await pause(50))
      ok(server.exitCode === null && Date.now() < end, `${args} did not print ${pattern}:\n${log}`)
  }
  await waitFor(url)
  return {
    waitFor,
    async request(path, method = 'GET') {
      const response = await fetch(url + path, { method, signal: AbortSignal.timeout(waitMsMax) })
      const text = await response.text()
      ok(response.ok, `${method} ${path}: ${text}\n${log}`)
      return text
    },
    async stop() {
      const closed = once(server, 'exit', { signal: AbortSignal.timeout(waitMsMax) })
      server.kill('SIGTERM')
      await closed
      servers.delete(server)
      ok(!/RingspunWarning|\[cache\]/.test(log), log)
      return log
    },
  }
}

/** Each response is unique unless it comes from the cache. Neither framework waits for its write. */
async function expectShared(first, second, path) {
  for (let triesLeft = 50; ; triesLeft--) {
    const [response, other] = [await first.request(path), await second.request(path)]
    if (triesLeft === 0) strictEqual(other, response)
    if (other === response) return response
    await pause(100)
  }
}

/** The holder outlives the servers, and would write to the directory during its removal. */
function stopHolder(cwd, dir) {
  run(process.execPath, ['node_modules/ringspun/dist/cli/main.js', 'stop', '--dir', dir], { cwd })
}

async function checkNest() {
  const nest = ['common', 'core', 'platform-express', 'cache-manager'].map((name) => `@nestjs/${name}`)
  const packages = [...nest, 'cache-manager', 'reflect-metadata', 'rxjs', '@types/node'].map(pinned)
  // cache-manager 7 needs Keyv 5.
  const cwd = install('nest', 'shared-cache.module.ts', [...packages, 'keyv@5.6.0'])
  run(process.execPath, [join(root, 'node_modules/typescript/bin/tsc'), '-p', '.'], { cwd })
  const [first, second] = await Promise.all([serve(cwd, ['main.js']), serve(cwd, ['main.js'])])
  const page = await expectShared(first, second, '/page')
  await second.request('/cache', 'DELETE')
  notStrictEqual(await expectShared(first, second, '/page'), page)
  for (const log of await Promise.all([first.stop(), second.stop()]))
    ok(log.includes('the cache is closed'), log)
  stopHolder(cwd, 'data')
  say('NestJS: two processes share responses and a clear, and close their clusters')
}

async function checkNitro() {
  const cwd = install('nitro', 'plugins/ringspun.ts', [pinned('nitropack')])
  writeFileSync(join(cwd, 'nitro.config.ts'), "export default { compatibilityDate: '2025-01-01' }\n")
  const nitro = 'node_modules/nitropack/dist/cli/index.mjs'
  const paths = ['/handler', '/function']
  run(process.execPath, [nitro, 'build'], { cwd })
  const built = ['.output/server/index.mjs']
  const [first, second] = await Promise.all([serve(cwd, built), serve(cwd, built)])
  for (const path of paths) await expectShared(first, second, path)
  await first.stop()

  const development = await serve(cwd, [nitro, 'dev', '--host', '127.0.0.1'])
  await development.waitFor('built')
  await second.request('/cache', 'DELETE')
  for (const path of paths) {
    const response = await expectShared(development, development, path)
    // Nitro's own storage would also have cached the response, but would not be cleared by another process.
    await second.request('/cache', 'DELETE')
    notStrictEqual(await development.request(path), response)
  }
  await Promise.all([second.stop(), development.stop()])
  stopHolder(cwd, '.data/ringspun')
  say('Nitro: two processes share cached handlers and functions, which also work in development')
}

await checkNest()
await checkNitro()
