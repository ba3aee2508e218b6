// `ringspun serve` keeps its port open while it waits for a successor, and a replacement waits for that port.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { serveDirectory } from '../../dist/processes/serve-directory.js'
import { lockFile, unlockFile } from '../../dist/storage/file-lock.js'
import { openMembers, options } from '../processes/members.js'
import { isWindows } from '../support/platform.js'
import { Connection, serve, temporary } from './helpers.js'

const command = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

/** Attaches a process, and holds the spawn lock, so that its standby seems to be loading. */
async function attachSlowSuccessor(dir: string) {
  const { members } = await openMembers(1, { dir })
  const lock = lockFile(join(dir, 'processes', 'begin')) as number
  let isLocked = true
  const unlock = () => {
    if (isLocked) unlockFile(lock)
    isLocked = false
  }
  onTestFinished(unlock)
  return { kill: () => members[0].kill(), unlock }
}

test.skipIf(isWindows)('the Redis port serves while the successor is loading', async () => {
  const dir = temporary()
  const server = await serve('--dir', dir, '--nodes', '3', '--partitions', '16', '--memory', '32')
  const member = await attachSlowSuccessor(dir)
  const ended = server.end('SIGTERM')
  await expect.poll(server.stderr).toContain('SIGTERM: closing the cluster')
  const connection = await Connection.open(server.port)
  expect([await connection.say('SET', 'k', 'v'), await connection.say('GET', 'k')]).toEqual(['OK', 'v'])
  await member.kill()
  expect((await ended).status).toBe(0)
})

test.skipIf(isWindows)(
  'a replacement waits for the addresses of a server only once that server is closing',
  async () => {
    const dir = temporary()
    const socket = join(temporary(), 'redis')
    const common = ['--dir', dir, '--nodes', '3', '--threads', '0', '--partitions', '16', '--memory', '32']
    const first = await serve(...common, '--socket', socket, '--http', '0')
    const http = /http=[\d.]+:(\d+)/.exec(first.stdout())?.[1] as string
    const same = [...common, '--port', String(first.port), '--socket', socket, '--http', http]
    const member = await attachSlowSuccessor(dir)
    await expect(serve(...same)).rejects.toThrow('ended with 69')

    const ended = first.end('SIGTERM')
    await expect.poll(first.stderr).toContain('SIGTERM: closing the cluster')
    const second = spawn(process.execPath, [command, 'serve', ...same])
    onTestFinished(() => void second.kill('SIGKILL'))
    let output = ''
    for (const stream of [second.stdout, second.stderr]) stream.on('data', (text) => (output += text))
    await expect.poll(() => output).toContain('waiting for the previous server')
    await member.kill()
    member.unlock()
    expect((await ended).status).toBe(0)
    await expect.poll(() => output).toContain(`ringspun ready resp=127.0.0.1:${first.port}`)
  },
)

test("after SIGINT, the writes of a server's own thread do not prolong the wait", async () => {
  const dir = temporary()
  const served = await serveDirectory({ ...options, conflicts: 'siblings', dir, threads: 0, log: () => {} })
  const member = await attachSlowSuccessor(dir)
  let isOver = false
  void served.awaitSuccessor(Promise.resolve()).then(() => (isOver = true))
  // Each write is followed by 20 ms without one, so the wait for the standby would outlast 200 of them.
  let writes = 0
  for (; !isOver; writes++) {
    await served.cluster.bucket('default').put('k', writes, { dw: 0 })
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  await member.kill()
  await served.close()
  expect(writes).toBeLessThan(200)
})
