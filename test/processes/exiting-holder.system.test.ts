// An application opens a directory for exclusive use while its holder process is about to exit, as after
// `ringspun import --dir`. A stand-in for the holder makes each order of events certain.

import { once } from 'node:events'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { lineOf } from '../../dist/processes/greeting.js'
import { openHolderFolder } from '../../dist/processes/holder-folder.js'
import { openDataDirectory } from '../../dist/storage/data-directory.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'
import { isWindows } from '../support/platform.js'

test.skipIf(isWindows).each([
  ['exits before it responds', [undefined]],
  ['has not yet noticed that its last client has left', ['refused', 'closing']],
] as const)('a directory opens if its holder %s', async (_, states) => {
  const dir = temporary()
  const locked = openDataDirectory(dir, { nodes: 3, partitions: 16, hash: undefined }, '0.1.0')
  const responses = [...states]
  const holder = createServer((socket) => {
    socket.once('data', () => {
      const state = responses.shift()
      if (responses.length === 0) {
        locked.close()
        holder.close()
      }
      socket.end(state === undefined ? '' : lineOf({ state }))
    })
  })
  onTestFinished(() => void holder.close())
  await once(holder.listen(join(openHolderFolder(dir), 'socket')), 'listening')
  const cluster = await openCluster({ dir })
  expect([cluster.options.dir, responses]).toEqual([dir, []])
})
