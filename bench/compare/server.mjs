// How fast is the Redis protocol server compared with Redis? redis-benchmark sets and gets 100,000 keys over
// 50 connections, without pipelining and with 16 requests per pipeline. The servers take turns. `ringspun
// serve` runs with three replicas and last-write-wins and `--dw 0`, and Redis with one copy in memory.
// "CPU µs" is the server's CPU time per request.
//
// The options are `--bytes 1024`, `--depths 16`, `--rounds 5` and `--requests 400000`. `--other DIR` adds
// another build of ringspun (its dist/ directory).

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { freePorts, startProgram, until } from '../../scripts/servers/program.mjs'
import { alternate, diskDirectory, priced, ratio, ratioText, table } from '../tools.mjs'

const execute = promisify(execFile)
const own = fileURLToPath(new URL('../../dist', import.meta.url))

export async function run({ options }) {
  const bytes = options.bytes ?? '100'
  const depths = (options.depths ?? '1,16').split(',').map(Number)
  const requests = Number(options.requests ?? 400_000)
  const { dir, remove } = diskDirectory(options.dir)
  const servers = []
  try {
    servers.push(await serve('ringspun', own, `${dir}/own`))
    if (options.other !== undefined) servers.push(await serve('other build', options.other, `${dir}/other`))
    const redis = await startRedis(`${dir}/redis`)
    if (redis !== undefined) servers.push(redis)
    const results = []
    for (const depth of depths) {
      for (const command of ['set', 'get']) {
        const count = depth === 1 ? requests / 4 : requests
        const load = { command, depth, count, bytes }
        const contestants = servers.map((server) => ({
          server: server.name,
          run: () => priced(() => benchmark(server.port, load), [server.pid]),
        }))
        const found = await alternate(contestants, Number(options.rounds ?? 3), 1)
        for (const each of found) results.push({ command, depth, ...each, ratio: ratio(each, found.at(-1)) })
      }
    }
    table(
      results.map(({ server, command, depth, perSecond, cpu, ratio: found }) => ({
        server,
        request: `${command}, ${depth}`,
        'per second': perSecond,
        'CPU µs': cpu,
        [`vs ${servers.at(-1).name}`]: ratioText(found),
      })),
    )
    return results
  } finally {
    for (const { stop } of servers) await stop()
    remove()
  }
}

async function serve(name, dist, dir) {
  const [port] = await freePorts(1)
  const args = [
    `${dist}/cli/main.js`,
    'serve',
    '--dir',
    'data',
    '--nodes',
    '3',
    '--conflicts',
    'last-write-wins',
    '--dw',
    '0',
    '--port',
    String(port),
  ]
  const server = await startProgram(process.execPath, args, dir)
  await until(name, () => answers(port))
  return { name, port, ...server }
}

async function startRedis(dir) {
  const [port] = await freePorts(1)
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no']
  const server = await startProgram('redis-server', args, dir)
  if (server === undefined) return undefined
  await until('redis-server', () => answers(port))
  return { name: 'redis', port, ...server }
}

/** Pings the server. redis-benchmark would wait forever for a server that is not listening yet. */
async function answers(port) {
  const socket = connect({ port, host: '127.0.0.1' })
  try {
    await once(socket, 'connect')
    socket.write('PING\r\n')
    await once(socket, 'data')
  } finally {
    socket.destroy()
  }
}

/** Runs redis-benchmark, and returns the throughput and the number of requests. */
async function benchmark(port, { command, depth, count, bytes }) {
  const load = ['-t', command, '-n', String(count), '-P', String(depth), '-d', bytes]
  const args = ['-p', String(port), '-c', '50', '-r', '100000', '--csv', ...load]
  const { stdout } = await execute('redis-benchmark', args)
  const line = stdout.split('\n').find((each) => /^"(SET|GET)/.test(each))
  if (line === undefined) throw new Error(`redis-benchmark printed ${stdout}`)
  return { perSecond: Number(line.split('"')[3]), count }
}
