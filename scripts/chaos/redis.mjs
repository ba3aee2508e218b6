// The round `redis`: `ringspun serve` under Redis clients is killed with SIGKILL and started again on the same
// directory, and RS.FAULT ends threads of its nodes meanwhile. The clients and the answers that they got live in this
// process, which does not die. Every request is answered or its connection is closed, within a bound.

import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Redis } from 'ioredis'
import { Load } from './load.mjs'
import { commonOptions, folder, random, run, sleep, Tally } from './tools.mjs'

const cli = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
const connections = 4

async function serve(dir) {
  const options = ['--dir', dir, '--nodes', '4', '--partitions', '16', '--memory', '16', '--port', '0']
  const server = run([
    process.execPath,
    cli,
    'serve',
    ...options,
    '--store',
    commonOptions.store,
    '--faults',
    '--quiet',
  ])
  const { value } = await server.lines.next()
  if (value === undefined) throw new Error(`it does not serve: ${server.said.errors}`)
  return { ...server, port: Number(/resp=[^ ]*:(\d+) /.exec(value)[1]) }
}

async function connect(port) {
  const client = new Redis(port, '127.0.0.1', {
    lazyConnect: true,
    retryStrategy: null,
    maxRetriesPerRequest: 0,
    enableOfflineQueue: false,
    enableReadyCheck: false,
    connectTimeout: 10_000,
    commandTimeout: 20_000,
  })
  // Its requests report the outcome.
  client.on('error', () => {})
  await client.connect()
  return client
}

/** What the load asks of a bucket, as commands of Redis. A read follows each write without waiting for its answer. */
function bucketOf(clients) {
  const settle = async (client, commands) => {
    try {
      return await Promise.all(commands.map((command) => client.call(...command)))
    } catch (error) {
      const code = /^[A-Z]+ ([a-z-]+):/.exec(error.message)?.[1]
      throw Object.assign(error, { code: code ?? (client.status === 'ready' ? error.message : 'closed') })
    }
  }
  const write = async (key, value, ...command) => {
    const [, found] = await settle(clients[key.slice(1) % connections], [command, ['GET', key]])
    if (found !== value) throw new Error(`${key} is ${found} and not ${value}`)
    return {}
  }
  return {
    put: (key, value) => write(key, value, 'SET', key, value),
    delete: (key) => write(key, null, 'DEL', key),
    async getMany(keys) {
      const [found] = await settle(clients[0], [['MGET', ...keys]]).catch((error) =>
        Promise.reject(Object.assign(error, { outcome: 'refused' })),
      )
      return found.map((value) => ({ values: value === null ? [] : [value] }))
    },
  }
}

/** Node threads end, one after the other, while the process goes on. */
async function endThreads(client, count) {
  for (let i = 0; i < count; i++) {
    await client.call('RS.FAULT', 'KILL', String(1 + random(4)))
    await sleep(200 + random(400))
  }
}

export async function served(cycles) {
  const tally = new Tally('ringspun serve under Redis clients: kill -9 and ended threads in turn')
  const dir = join(folder(), 'data')
  const load = new Load(undefined, 128, { deletes: true, errors: ['closed'] })
  for (let cycle = 0; cycle <= cycles; cycle++) {
    const { child, exit, port } = await serve(dir)
    // All are connected before the process may end: a connection that fails is no answer to a request.
    const clients = await Promise.all(Array.from({ length: connections }, () => connect(port)))
    load.bucket = bucketOf(clients)
    tally.add(await load.look())
    load.start()
    if (cycle % 2 === 1) await endThreads(clients[0], 5)
    else await sleep(random(1_500))
    // After every other round of dead threads the server closes in order, and all data must be there without a log to
    // read.
    const isOrderly = cycle % 4 === 3
    if (isOrderly) await load.stop()
    child.kill(isOrderly ? 'SIGTERM' : 'SIGKILL')
    await exit
    await load.stop()
  }
  tally.written = load.written
  tally.words.push(`requests that failed: ${JSON.stringify(load.errors)}`)
  return tally.done()
}
