// The chaos round `redis`. While Redis clients use `ringspun serve`, it is killed with SIGKILL and restarted
// on the same directory, and RS.FAULT kills the threads of its nodes. The clients and their record of
// responses are in this process, which survives. Within a bounded time, every request must get a response or
// have its connection closed.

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
    ...(commonOptions.threads === undefined ? [] : ['--threads', String(commonOptions.threads)]),
    '--faults',
    '--quiet',
  ])
  const { value } = await server.lines.next()
  if (value === undefined) throw new Error(`the server did not start: ${server.said.errors}`)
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
  // Errors are reported through the requests.
  client.on('error', () => {})
  await client.connect()
  return client
}

/**
 * Implements the bucket methods that the load uses with Redis commands. Each write is pipelined with a read
 * of the same key.
 */
function bucketOf(clients) {
  const settle = async (client, commands) => {
    try {
      return await Promise.all(commands.map((command) => client.call(...command)))
    } catch (error) {
      const code = /^[A-Z]+ ([a-z-]+):/.exec(error.message)?.[1]
      // After a failed write, ioredis refuses commands but stays 'ready' until the socket emits 'close'.
      const isOpen = client.status === 'ready' && client.stream.writable
      throw Object.assign(error, { code: code ?? (isOpen ? error.message : 'closed') })
    }
  }
  const write = async (key, value, ...command) => {
    const [, found] = await settle(clients[key.slice(1) % connections], [command, ['GET', key]])
    if (found !== value) throw new Error(`${key}: read ${found}, expected ${value}`)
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

/** Kills node threads one after another, while the process keeps running. */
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
    // Connect all clients before the process can be killed, because a failed connect is not the outcome of a
    // request.
    const clients = await Promise.all(Array.from({ length: connections }, () => connect(port)))
    load.bucket = bucketOf(clients)
    tally.add(await load.look())
    load.start()
    if (cycle % 2 === 1) await endThreads(clients[0], 5)
    else await sleep(random(1_500))
    // After every second cycle with killed threads, the server shuts down gracefully. All data must then be
    // present without a log to replay.
    const isOrderly = cycle % 4 === 3
    if (isOrderly) await load.stop()
    child.kill(isOrderly ? 'SIGTERM' : 'SIGKILL')
    await exit
    await load.stop()
  }
  tally.written = load.written
  tally.words.push(`failed requests: ${JSON.stringify(load.errors)}`)
  return tally.done()
}
