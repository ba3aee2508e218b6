// A holder that a command has started cleans up at shutdown if an application has used it since.

import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { openCluster } from '../../dist/owner/cluster/open-cluster.js'
import { lineOf } from '../../dist/processes/greeting.js'
import { withSocketPath } from '../../dist/processes/holder-folder.js'
import { HolderListener } from '../../dist/processes/holder-listener.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

test.skipIf(process.platform === 'win32').each([
  ['cleans up after an application', true],
  ['skips the cleanup after another command', false],
])('a holder that a command started %s', async (_, mayHold) => {
  const ignore = () => {}
  const options = { dir: temporary(), nodes: 1, partitions: 8, threads: 0, log: ignore }
  const cluster = await openCluster(options, undefined, undefined, {})
  onTestFinished(() => cluster.close())
  const listener = new HolderListener({
    onAttach: ignore,
    onLastDetach: ignore,
    onTakeover: ignore,
    stop: ignore,
  })
  onTestFinished(() => listener.close())
  const folder = temporary()
  await listener.listen(folder, undefined)
  await withSocketPath(folder, 'socket', async (path) => {
    const socket = connect(path)
    socket.write(lineOf({ wants: 'attach', mayHold }))
    await once(socket, 'data')
    socket.destroy()
  })
  listener.open(cluster, ignore)
  await expect.poll(() => listener.isUsed, { timeout: 20_000 }).toBe(false)
  listener.refuse()
  await cluster.close()
  expect(cluster.machine.cleanup.state.isCancelled).toBe(!mayHold)
})
