// A process whose threads call the native RocksDB binding continuously, and are repeatedly terminated at
// random moments. A node makes a few hundred such calls per second, and these threads make as many as they
// can.
//
//     node scripts/chaos/native-process.mjs DIRECTORY DEATHS [bare]
//
// With `bare`, the native gate is not used. The process then crashes with SIGSEGV within two thousand
// terminations.

import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMainThread, Worker, workerData } from 'node:worker_threads'
import { createNativeGate, NativeGate } from '../../dist/runtime/threads/native-gate.js'
import { guardNativeCalls } from '../../dist/storage/native-guard.js'
import { rocksDB } from '../../dist/storage/rocksdb/binding.js'
import { random, sleep } from './tools.mjs'

const script = fileURLToPath(import.meta.url)

async function endThreads(at, deaths, bare) {
  let left = Number(deaths)
  const slot = async (number) => {
    while (left-- > 0) {
      const word = createNativeGate()
      const gate = new NativeGate(word)
      const isBare = bare === 'bare'
      const worker = new Worker(script, { workerData: { dir: join(at, `store-${number}`), word, isBare } })
      const gone = new Promise((resolve) => worker.once('exit', resolve))
      await sleep(30 + random(150))
      if (!isBare) await gate.shut()
      worker.terminate()
      await gone
    }
  }
  await Promise.all([1, 2, 3, 4].map(slot))
}

/** Calls the binding until the thread is terminated. */
async function callForever({ dir, word, isBare }) {
  const key = (number) => Buffer.from(`key ${number}`)
  if (!isBare) guardNativeCalls(new NativeGate(word))
  const RocksDB = rocksDB()
  const store = new RocksDB(dir, { maxBackgroundJobs: 2 })
  const forever = async (what) => {
    for (;;) await what()
  }
  const write = () => {
    const batch = store.write({ autoDestroy: true })
    for (let i = random(16); i >= 0; i--) batch.tryPut(key(random(1_000)), Buffer.alloc(random(500)))
    return batch.flush()
  }
  const read = () => {
    const batch = store.read({ autoDestroy: true })
    const values = Array.from({ length: 1 + random(16) }, () => batch.get(key(random(1_000))))
    batch.tryFlush()
    return Promise.all(values)
  }
  const walk = () =>
    new Promise((resolve) => {
      store
        .iterator({ gt: key(random(900)), lt: key(999), limit: 64, capacity: 65 })
        .on('data', () => {})
        .on('close', resolve)
    })
  const ask = () => store.currentWalFile()
  // Mostly use the shortest call, so that the thread spends most of its time entering native code.
  const sometimes = (what) => () => (random(20) === 0 ? what() : ask())
  await store.ready()
  for (const what of [ask, ask, ask, sometimes(write), sometimes(read), sometimes(walk)]) forever(what)
}

// There is no top-level await. V8 crashes the process if a thread is terminated while it evaluates a module
// that awaits (seen on Node 20).
if (isMainThread) endThreads(...process.argv.slice(2))
else callForever(workerData)
