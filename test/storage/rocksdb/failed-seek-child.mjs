// Terminates a thread that uses a store with a corrupt table, while one of its requests waits for the disk.
// Opening a named pipe occupies the only thread of the pool, as a slow disk would.
//
// Arguments: the store's directory, the pipe, and the request that waits: `read` or `walk`.

import { once } from 'node:events'
import { open, openSync, stat } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { createNativeGate, NativeGate } from '../../../dist/runtime/threads/native-gate.js'
import { guardNativeCalls } from '../../../dist/storage/native-guard.js'
import { openRocksStore } from '../../../dist/storage/rocksdb/rocksdb-store.js'
import { isCorruption } from '../../../dist/storage/store.js'

const argv = process.argv.slice(2)
const [dir, pipe, request] = argv

if (isMainThread) {
  const shared = createNativeGate()
  const worker = new Worker(new URL(import.meta.url), { argv, workerData: shared })
  const [isCorrupt] = await once(worker, 'message')
  open(pipe, 'r', () => {})
  worker.postMessage('the disk is slow')
  await once(worker, 'message')
  const gate = new NativeGate(shared, () => worker.performance.eventLoopUtilization().idle)
  const exited = gate.shut().then(() => worker.terminate())
  // A walk stays in flight for longer than the gate would wait for a blocked thread.
  await setTimeout(request === 'walk' ? 2_500 : 200)
  openSync(pipe, 'r+')
  await exited
  process.stdout.write(`corrupt: ${isCorrupt}`)
} else {
  guardNativeCalls(new NativeGate(workerData))
  const store = await promisify(openRocksStore)(dir, {})
  const walk = (done) => store.walk('k500', 'l', 10, done)
  walk((error) => parentPort.postMessage(isCorruption(error)))
  parentPort.on('message', async () => {
    if (request === 'walk') walk(() => {})
    else store.read(['k100'], () => {})
    await setTimeout(1)
    // Node.js waits for its own requests before it runs the binding's cleanup, so the seek would end unseen.
    if (request === 'walk') stat(dir, () => {})
    parentPort.postMessage('waiting')
  })
}
