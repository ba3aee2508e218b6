// What does it cost to list, count and clear a bucket? Measures an empty bucket, and then one with
// `--objects` keys (default a million) and values of 20 bytes, on three nodes with a directory. The variants
// are listing by prefix, after reopening the cluster, with expiring keys, and in memory only.
//
// `--against DIR` alternates with the build of another clone. `--redis 100000` also lists that many keys with
// redis-cli, from `ringspun serve` and from a Redis without persistence.

import { spawn } from 'node:child_process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { Redis } from 'ioredis'
import { freePorts, startProgram, until } from '../../scripts/servers/program.mjs'
import { diskDirectory, flushed, median, table } from '../tools.mjs'

const value = Buffer.alloc(20, 'x')
const chunk = 50_000
const keyOf = (i) => `user${String(i).padStart(9, '0')}`

export async function run({ options }) {
  const objects = Number(options.objects ?? 1_000_000)
  const builds = [new URL('../../', import.meta.url)]
  if (options.against !== undefined) builds.unshift(pathToFileURL(`${options.against}/`))
  const { dir, remove } = diskDirectory(options.dir)
  try {
    const results = {}
    const kinds = (options.kinds ?? 'directory,expiring,memory').split(',')
    for (const kind of kinds) results[kind] = await inTurn(builds, kind, objects, dir)
    if (options.redis !== undefined) results.redis = await besideRedis(Number(options.redis), dir)
    return results
  } finally {
    remove()
  }
}

/** Each step is measured on all builds before the next one. */
async function inTurn(builds, kind, objects, dir) {
  const all = await Promise.all(
    builds.map(async (build, at) => {
      const { Cluster } = await import(new URL('dist/index.js', build).href)
      const where = kind === 'memory' ? {} : { dir: `${dir}/${kind}-${at}`, dw: 0 }
      return { Cluster, where: { ...where, nodes: 3, memory: memoryFor(objects), log: () => {} }, ms: {} }
    }),
  )
  const eachBuild = async (step) => {
    for (const build of all) await step(build)
  }
  const open = async (build) => {
    build.cluster = await build.Cluster.open(build.where)
    build.bucket = build.cluster.bucket('listed', { conflicts: 'last-write-wins' })
  }
  await eachBuild(open)
  await eachBuild((build) => measureEmpty(build, 'empty'))
  await eachBuild((build) => fill(build, objects, kind))
  await eachBuild((build) => measureFull(build, objects, ''))
  if (kind !== 'memory') {
    await eachBuild(({ cluster }) => cluster.close())
    await eachBuild(open)
    await eachBuild((build) => measureFull(build, objects, 'opened again: '))
  }
  await eachBuild((build) => time(build, 'clear', 1, () => build.bucket.clear({ timeout: 600_000 })))
  await eachBuild((build) => measureEmpty(build, 'right after clear'))
  await eachBuild(({ cluster }) => cluster.close())
  print(kind, objects, all)
  return all.map(({ ms }) => ms)
}

/** Returns enough memory for all objects. */
function memoryFor(objects) {
  return Math.min(4095, Math.max(256, Math.ceil(objects / 4000))) * 2 ** 20
}

async function fill({ bucket, cluster }, objects, kind) {
  const ttl = kind === 'expiring' ? 86_400_000 : undefined
  for (let at = 0; at < objects; at += chunk) {
    const count = Math.min(chunk, objects - at)
    const entries = Array.from({ length: count }, (_, i) => [keyOf(at + i), value])
    await bucket.putMany(entries, { w: 3, timeout: 600_000, ttl })
  }
  if (kind !== 'memory') await flushed(cluster)
}

async function measureEmpty(build, when) {
  await time(build, `${when}: count`, 15, () => build.bucket.count())
  await time(build, `${when}: keys`, 15, () => drain(build.bucket.keys()))
}

async function measureFull(build, objects, when) {
  const { bucket } = build
  const prefix = keyOf(objects).slice(0, -2)
  await time(build, `${when}count`, 5, () => expecting(objects, bucket.count({ timeout: 600_000 })))
  await time(build, `${when}keys`, 3, () => expecting(objects, drain(bucket.keys({ timeout: 600_000 }))))
  await time(build, `${when}keys, prefix of none`, 3, () => drain(bucket.keys({ prefix, timeout: 600_000 })))
}

async function drain(keys) {
  let count = 0
  for await (const _ of keys) count++
  return count
}

async function expecting(objects, counted) {
  const found = await counted
  if (found !== objects) throw new Error(`found ${found} of ${objects} keys`)
}

async function time(build, step, rounds, run) {
  const times = []
  for (let round = 0; round < rounds; round++) {
    const begun = performance.now()
    await run()
    times.push(performance.now() - begun)
    // Old builds take minutes for a million keys.
    if (times[0] > 5_000) break
  }
  build.ms[step] = median(times)
}

function print(kind, objects, all) {
  console.log(`${kind}, ${objects.toLocaleString('en')} keys, medians in ms`)
  const rows = Object.keys(all[0].ms).map((step) => {
    const times = all.map(({ ms }) => ms[step])
    const text = (ms) => ms.toFixed(ms < 10 ? 1 : 0)
    if (times.length === 1) return { step, ms: text(times[0]) }
    const [other, own] = times
    return { step, 'other build': text(other), 'this build': text(own), ratio: (other / own).toFixed(1) }
  })
  table(rows)
  console.log()
}

/** Times redis-cli against both servers, in turns. */
async function besideRedis(objects, dir) {
  const [port, ownPort] = await freePorts(2)
  const listen = (number) => ['--port', String(number)]
  const redis = await startProgram(
    'redis-server',
    [...listen(port), '--bind', '127.0.0.1', '--save', ''],
    `${dir}/redis`,
  )
  if (redis === undefined) return undefined
  const main = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
  const serve = [
    main,
    'serve',
    '--dir',
    `${dir}/served`,
    '--conflicts',
    'last-write-wins',
    '--dw',
    '0',
    ...listen(ownPort),
  ]
  const own = await startProgram(process.execPath, serve, `${dir}/own`)
  const servers = [
    { name: 'redis', port },
    { name: 'ringspun', port: ownPort },
  ]
  const steps = {
    '--scan': ['--scan'],
    '--bigkeys': ['--bigkeys'],
    KEYS: ['KEYS', '*'],
    DBSIZE: ['DBSIZE'],
    FLUSHDB: ['FLUSHDB'],
  }
  const times = Object.keys(steps).map((step) => ({ step, redis: [], ringspun: [] }))
  for (let round = 0; round < 3; round++) {
    for (const server of servers) await fillByProtocol(server, objects)
    for (const row of times) {
      for (const { name, port } of servers) row[name].push(await runClient(port, steps[row.step]))
    }
  }
  await own.stop()
  await redis.stop()
  const rows = times.map(({ step, redis, ringspun }) => {
    const [a, b] = [median(redis), median(ringspun)]
    return { step, 'redis ms': a.toFixed(0), 'ringspun ms': b.toFixed(0), ratio: (b / a).toFixed(1) }
  })
  console.log(`redis-cli, ${objects.toLocaleString('en')} keys, medians of 3 rounds, its own start included`)
  table(rows)
  return times
}

async function fillByProtocol({ port }, objects) {
  const client = new Redis({ port, host: '127.0.0.1' })
  // The first attempts fail while the server starts, and ioredis retries.
  client.on('error', () => {})
  await until('the server', () => client.ping())
  for (let at = 0; at < objects; at += 1_000) {
    const pipeline = client.pipeline()
    for (let i = at; i < Math.min(objects, at + 1_000); i++) pipeline.set(keyOf(i), value)
    await pipeline.exec()
  }
  client.disconnect()
}

function runClient(port, command) {
  const begun = performance.now()
  const client = spawn('redis-cli', ['-p', String(port), ...command], { stdio: 'ignore' })
  return new Promise((resolve, reject) => {
    client.on('error', reject)
    client.on('exit', () => resolve(performance.now() - begun))
  })
}
