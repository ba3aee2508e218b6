// `ringspun status` prints a table or JSON for a running server, and a one-line error if there is none.

import { execFile } from 'node:child_process'
import { createServer } from 'node:net'
import { promisify } from 'node:util'
import { withBackend } from 'bullmq'
import { describe, expect, onTestFinished, test } from 'vitest'
import { bullmq, connection as noConnection } from '../../dist/adapters/bullmq.js'
import { sendCommand } from '../../dist/cli/connect/send-command.js'
import { Cluster, type ClusterStatus } from '../../dist/index.js'
import { Connection, expectRefused, ringspun, serve, temporary } from './helpers.js'

describe('status', () => {
  test('prints a table for a running server, or the same data as JSON', async () => {
    const serving = await serve('--dir', temporary(), '--nodes', '3', '--partitions', '16', '--memory', '32')
    const connection = await Connection.open(serving.port)
    await Promise.all(Array.from({ length: 100 }, (_, i) => connection.say('SET', `k${i}`, 'v')))
    // A write is acknowledged before its third replica has it.
    await expect
      .poll(async () => JSON.parse(String(await connection.say('RS.STATUS'))).nodes)
      .toMatchObject(Array(3).fill({ complete: true, objects: 100 }))

    const table = ringspun('status', '--port', String(serving.port))
    expect(table).toMatchObject({ status: 0, stderr: '' })
    const lines = table.stdout.trimEnd().split('\n')
    expect(lines[0]).toMatch(/^cluster [0-9a-f]{32} {2}ringspun \d+\.\d+\.\d+ {2}up /)
    expect(lines[1]).toBe('bucket defaults n=3 r=2 w=2 dw=1 durability=disk  16 partitions, ring epoch 1')
    const titles = lines[3]?.trim().split(/ {2,}/) ?? []
    expect(titles.slice(0, 5)).toEqual(['node', 'state', 'starts', 'partitions', 'complete'])
    expect(lines.slice(-2)).toEqual(['', expect.stringContaining('ringspun top counts them')])
    const rows = lines.slice(4, -2).map((line) => line.trim().split(/ {2,}/))
    expect(rows.map((row) => row[0])).toEqual(['1', '2', '3'])
    for (const row of rows) {
      expect(row).toHaveLength(titles.length)
      expect(['up', 'slow']).toContain(row[1])
      expect(row.slice(2, 5)).toEqual(['1', '16', 'yes'])
      expect(row[5]).toBe('100')
    }

    const json = ringspun('status', '--port', String(serving.port), '--json')
    expect(json).toMatchObject({ status: 0, stderr: '' })
    const status = JSON.parse(json.stdout) as ClusterStatus
    expect(status).toMatchObject({ n: 3, r: 2, w: 2, dw: 1, durability: 'disk', partitions: 16 })
    expect(status.nodes.map(({ node, generation }) => [node, generation])).toEqual([
      [1, 1],
      [2, 1],
      [3, 1],
    ])
    await serving.end('SIGTERM')
  })

  test("lists an application's BullMQ queues", async () => {
    const dir = temporary()
    const cluster = await Cluster.open({ dir, shared: true, nodes: 3, partitions: 8, log: () => {} })
    onTestFinished(() => cluster.close())
    const queue = new (withBackend(await bullmq(cluster)).Queue)('mail', { connection: noConnection })
    for (const options of [{}, {}, { delay: 600_000 }]) await queue.add('welcome', {}, options)
    await queue.getJobCounts()
    await queue.close()
    const status = async (...more: string[]) =>
      (await promisify(execFile)(process.execPath, ['dist/cli/main.js', 'status', '--dir', dir, ...more]))
        .stdout
    const lines = (await status()).trimEnd().split('\n').slice(-2)
    expect(lines.map((line) => line.trim().split(/ {2,}/))).toEqual([
      ['bucket', 'queue', 'waiting', 'active', 'delayed', 'waiting for children', 'completed', 'failed'],
      ['bullmq', 'bull:mail', '2', '0', '1', '0', '0', '0'],
    ])
    expect(JSON.parse(await status('--json')).queues).toMatchObject([{ name: 'bull:mail', waiting: 2 }])
  })

  test.each(['+OK', ':1', '$2\r\n42', '$4\r\nnull', '*0', 'HTTP/1.1 400', '$2\r\n{}', '$2\r\n[]'])(
    'refuses a server that is not ringspun and replies %j',
    async (reply) => {
      const other = createServer((socket) => socket.once('data', () => socket.end(`${reply}\r\n`)))
      await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve))
      onTestFinished(() => void other.close())
      const { port } = other.address() as { port: number }
      await expect(
        sendCommand({ host: '127.0.0.1', port, password: '' }, ['RS.STATUS']),
      ).rejects.toMatchObject({
        code: 'server-unreachable',
        message: expect.stringContaining('the server is not ringspun'),
      })
    },
  )

  test('exits with 69 if there is no server', async () => {
    const holder = createServer()
    await new Promise<void>((resolve) => holder.listen(0, '127.0.0.1', resolve))
    const { port } = holder.address() as { port: number }
    await new Promise((resolve) => holder.close(resolve))
    expectRefused(
      ringspun('status', '--port', String(port)),
      69,
      new RegExp(`cannot get status from 127\\.0\\.0\\.1:${port}: .*ECONNREFUSED`),
    )
  })
})
