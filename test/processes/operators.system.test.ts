// The command line finds a running application by its data directory, whether or not the application shares
// that directory.

import { once } from 'node:events'
import { existsSync, statSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openDataConnection } from '../../dist/cli/connect/data-connection.js'
import { sendCommand } from '../../dist/cli/connect/send-command.js'
import { Cluster, type ClusterStatus } from '../../dist/index.js'
import type { Sample } from '../../dist/monitor/source.js'
import { FrameReader } from '../../dist/storage/backup/frames.js'
import { quick, refusalOf, temporary } from '../runtime/threads/cluster-helpers.js'
import { openMembers } from './members.js'

const at = (dir: string) => ({ dir, host: '', port: 0, password: '' })

test('an application with an unshared directory responds to operator commands, which do not modify it', async () => {
  const dir = temporary()
  const cluster = await Cluster.open({ ...quick, dir })
  const status = (await sendCommand(at(dir), ['RS.STATUS'])) as ClusterStatus
  expect(status.nodes.map(({ state }) => state)).toHaveLength(3)
  expect(await sendCommand(at(dir), ['RS.VERIFY'])).toMatchObject({ equal: true })
  const figures = (await sendCommand(at(dir), ['RS.FIGURES'])) as Sample
  expect(figures.tables.map(({ title }) => title)).toContain('Nodes')
  await expect(sendCommand(at(dir), ['SET', 'k', 'v'])).rejects.toThrow(/unknown command/)
  await expect(sendCommand(at(dir), ['RS.EXPLAIN', 'GET', 'default', 'k'])).rejects.toThrow(/no bucket/)
  // If the commands had created the bucket, it could no longer become exact.
  await cluster.bucket('default', { exact: true }).put('k', 'v')
  const explained = await sendCommand(at(dir), ['RS.EXPLAIN', 'GET', 'default', 'k'])
  expect(explained).toMatchObject({ operation: 'get', key: 'k', outcome: 'answered' })
  const range = await sendCommand(at(dir), ['RS.EXPLAIN', 'RANGE', 'default', '{"from":"k"}'])
  expect(range).toMatchObject({ operation: 'range', key: "{ from: 'k' }", outcome: 'answered' })
  const way = await openDataConnection({ dir })
  const reader = new FrameReader()
  for await (const piece of way.frames()) reader.push(piece)
  expect(reader.end()).toMatchObject({ keys: 1 })
  await way.close()

  const socket = join(dir, 'processes', 'alone', 'socket')
  if (process.platform !== 'win32') expect(statSync(socket).mode & 0o777).toBe(0o600)
  expect(await refusalOf({ dir })).toMatchObject({ code: 'data-dir-locked' })
  await cluster.close()
  expect(existsSync(socket)).toBe(false)
  await expect(sendCommand(at(dir), ['RS.STATUS'])).rejects.toMatchObject({ code: 'server-unreachable' })
})

test('a shared cluster serves its dashboard as soon as the port is free', async () => {
  const other = createServer().listen(0, '127.0.0.1')
  await once(other, 'listening')
  const { port } = other.address() as AddressInfo
  const { dir, members } = await openMembers(1, { shared: { lingerMs: 0, http: port } })
  const [member] = members
  expect(await member?.do('put', { key: 'k', value: 1 })).toBeGreaterThan(0)
  const log = async () => String(await member?.do('log'))
  await expect
    .poll(log, { timeout: 30_000 })
    .toMatch(/warn the dashboard is unavailable until the port is free/)
  other.close()
  const metrics = () => fetch(`http://127.0.0.1:${port}/metrics`).then((page) => page.text(), String)
  await expect.poll(metrics, { timeout: 30_000 }).toMatch(/^ringspun_node_state/m)
  expect(await sendCommand(at(dir), ['RS.STATUS'])).toMatchObject({ partitions: 16 })
  await member?.do('close')
})
