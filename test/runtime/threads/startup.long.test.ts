// `Cluster.open` settles, even if a node exits between its own start and the end of the cluster's startup.

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Machine } from '../../../dist/runtime/threads/machine.js'
import { openCluster, temporary } from './cluster-helpers.js'

function killNodeDuringStartup(before: (machine: Machine) => void) {
  const { openAll } = Machine.prototype
  const spy = vi.spyOn(Machine.prototype, 'openAll').mockImplementationOnce(async function () {
    await openAll.call(this)
    before(this)
    const exited = vi.spyOn(this.events, 'exited')
    this.kill(1, new Error('killed by the test'))
    await expect.poll(() => exited.mock.calls.length).toBeGreaterThan(0)
    await new Promise(setImmediate)
  })
  onTestFinished(() => spy.mockRestore())
}

test('the cluster opens once the node has restarted', async () => {
  killNodeDuringStartup(() => {})
  const cluster = await openCluster({ dir: temporary() })
  await cluster.bucket('carts').put('ann', 1, { w: 3, timeout: 60_000 })
  expect((await cluster.bucket('carts').get('ann')).value).toBe(1)
})

test('opening fails if the data directory is gone', async () => {
  const dir = join(temporary(), 'data')
  killNodeDuringStartup(() => renameSync(dir, `${dir}.moved`))
  await expect(openCluster({ dir })).rejects.toThrow(`${dir} was deleted, renamed or replaced`)
})

test('opening fails if the node cannot restart, and the directory can be opened again', async () => {
  const dir = temporary()
  killNodeDuringStartup((machine) => vi.spyOn(machine, 'restart').mockRejectedValue(new Error('no thread')))
  await expect(openCluster({ dir })).rejects.toMatchObject({ code: 'node-failed', details: { node: 1 } })
  await openCluster({ dir })
})
