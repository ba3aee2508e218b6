// Tests control calls to the thread of a node that has exited.

import { MessageChannel } from 'node:worker_threads'
import { expect, it } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { wrapControl } from '../../dist/runtime/threads/control.js'

it('pending and later control calls fail with the first reason given for the exit', async () => {
  const { port1, port2 } = new MessageChannel()
  const control = wrapControl(port1)
  const ask = () => control.call(() => new Promise(() => {}), 60_000)
  const open = ask()
  control.end(new RingspunError('node-failed', 'node 1 has ended'))
  // A cluster that fails to open stops all of its nodes, including those that have already exited.
  control.end(new RingspunError('closed', 'the cluster is closed'))
  await expect(open).rejects.toThrow('node 1 has ended')
  await expect(ask()).rejects.toThrow('node 1 has ended')
  port2.close()
})
