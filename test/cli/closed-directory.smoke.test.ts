// A command on a closed directory leaves it closed, so that a script can copy or replace it at once.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { hasClients } from '../../dist/processes/client-marks.js'
import { isDataDirectoryFree, processesDirectory } from '../../dist/storage/data-directory.js'
import { command, ringspun, temporary } from './helpers.js'

test('a command exits only after its holder has released the directory', async () => {
  const dir = temporary()
  const cluster = await Cluster.open({ dir, partitions: 8, log: () => {} })
  await cluster.bucket('carts').put('ann', 'lamp')
  await cluster.close()
  expect(ringspun('get', 'carts', 'ann', '--dir', dir).stdout).toContain('lamp')
  expect(isDataDirectoryFree(dir)).toBe(true)
})

test('a command leaves a holder alone that an application has asked to linger', async () => {
  const dir = temporary()
  const options = { dir, partitions: 8, log: () => {} }
  onTestFinished(() => void ringspun('stop', '--dir', dir))
  await (await Cluster.open(options)).close()
  // The command starts the holder, and outlasts the application.
  const running = spawn(process.execPath, [command, 'import', 'carts', '--dir', dir])
  const exited = once(running, 'exit')
  onTestFinished(() => void running.kill())
  running.stdin.write('{"key":"ann","value":"lamp"}\n')
  await expect.poll(() => hasClients(processesDirectory(dir)), { timeout: 30_000 }).toBe(true)
  await (await Cluster.open({ ...options, shared: { lingerMs: 60_000 } })).close()
  running.stdin.end()
  expect(await exited).toEqual([0, null])
  expect(isDataDirectoryFree(dir)).toBe(false)
})
