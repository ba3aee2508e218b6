// A worker that makes calls through the native gate. It either simulates long calls, or uses a real store and
// reports the number of native calls in each step.

import { readdirSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { NativeGate } from '../../../dist/runtime/threads/native-gate.js'
import { guardNativeCalls } from '../../../dist/storage/native-guard.js'
import { openRocksStore } from '../../../dist/storage/rocksdb/rocksdb-store.js'

const { shared, counts, callMs, dir, opensLate } = workerData
const gate = new NativeGate(shared)
const word = new Int32Array(shared, 0, 1)

function call() {
  gate.enter()
  const beforeShut = Atomics.load(word, 0)
  Atomics.add(counts, 0, 1)
  // A long call lasts until `callMs` after the test has started to shut the gate, however late that is.
  while (callMs > 0 && Atomics.load(word, 0) === beforeShut) Atomics.wait(word, 0, beforeShut, 1)
  for (const until = performance.now() + callMs; performance.now() < until;);
  Atomics.add(counts, 1, 1)
  gate.leave()
  setImmediate(call)
}

/** Asks the test to shut the gate, and blocks until it has started to. */
function awaitShut() {
  const beforeShut = Atomics.load(word, 0)
  parentPort.postMessage({ hasFiles: readdirSync(dir).length > 0 })
  while (Atomics.load(word, 0) === beforeShut) Atomics.wait(word, 0, beforeShut, 1)
}

function useStore() {
  guardNativeCalls({
    enter() {
      gate.enter()
      Atomics.add(counts, 0, 1)
    },
    leave() {
      Atomics.add(counts, 1, 1)
      gate.leave()
    },
    hold() {
      const isHeld = gate.hold()
      if (opensLate) awaitShut()
      return isHeld
    },
    release: () => gate.release(),
  })
  const counted = {}
  let before = 0
  const note = (step) => {
    counted[step] = counts[0] - before
    before = counts[0]
  }
  const value = Buffer.from('v')
  openRocksStore(dir, {}, (_, store) => {
    note('open')
    const steps = [
      ['commit', (done) => store.commit([{ row: 'a', value }], 'disk', done)],
      ['read', (done) => store.read(['a'], done)],
      ['walk', (done) => store.walk('', 'z', 10, done)],
      ['delete', (done) => store.deleteRange('a', 'b', done)],
      ['close', (done) => store.close(done)],
    ]
    const next = () => {
      const [step, run] = steps.shift() ?? []
      if (step === undefined) return parentPort.postMessage(counted)
      run(() => {
        note(step)
        next()
      })
    }
    next()
  })
}

if (dir === undefined) call()
else useStore()
