// `ringspun stop` shuts down a holder process or a server without a signal, and never an application.

import { once } from 'node:events'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { isDataDirectoryFree } from '../../dist/storage/data-directory.js'
import { holderOf, type Member, openMembers } from '../processes/members.js'
import { openCluster } from '../runtime/threads/cluster-helpers.js'
import { ringspun, serve, temporary } from './helpers.js'

test('stop shuts down a holder, which is replaced only if processes are still attached', async () => {
  const { dir, members } = await openMembers(1, { shared: true })
  const [member] = members as [Member]
  await member.do('put', { key: 'k', value: 1 })
  const first = holderOf(dir)
  expect(ringspun('stop', '--dir', dir)).toMatchObject({ status: 0, stdout: `stopped process ${first}\n` })
  // A get would not wait for the new holder, because it reads the old holder's memory.
  await member.do('putAgain', { key: 'other', value: 2 })
  expect(await member.do('get', { key: 'k', options: { timeout: 60_000 } })).toEqual([1])
  expect(holderOf(dir)).not.toBe(first)
  await member.do('close')
  expect(ringspun('stop', '--dir', dir).status).toBe(0)
  expect(isDataDirectoryFree(dir)).toBe(true)
  expect(ringspun('stop', '--dir', dir)).toMatchObject({ status: 0, stdout: `no process has ${dir} open\n` })
}, 180_000)

test('stop shuts down a server gracefully', async () => {
  const dir = temporary()
  const server = await serve('--dir', dir, '--nodes', '1', '--partitions', '4')
  const exit = once(server.child, 'exit')
  expect(await stopHolder(dir)).toBe(server.pid)
  expect(isDataDirectoryFree(dir)).toBe(true)
  expect(await exit).toEqual([0, null])
})

test('stop refuses an application with an unshared directory, and a path that is not a directory', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir, nodes: 1 })
  await expect(stopHolder(dir)).rejects.toMatchObject({ code: 'data-dir-locked' })
  await cluster.bucket('default').put('k', 1)
  expect(ringspun('stop', '--dir', join(dir, 'missing')).status).toBe(64)
  expect(ringspun('stop').status).toBe(64)
})
