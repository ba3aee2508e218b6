// The patches of paths.mjs, which every thread of the copied build loads (scripts/copy-build.mjs). One word
// of shared memory says which fast path is off, so that all threads switch at once.

import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads'

export const paths = {
  none: 0,
  'wake ports': 1,
  'replication batches': 2,
  'saved statistics': 3,
}

if (isMainThread) setEnvironmentData('path-off', new SharedArrayBuffer(4))
const off = new Int32Array(getEnvironmentData('path-off'))

export function switchOff(path) {
  Atomics.store(off, 0, paths[path])
}

/** Returns a patch that calls `instead` in place of the original function while the path is off. */
function whileOff(path, instead) {
  const number = paths[path]
  return (original) =>
    function (...all) {
      return off[0] === number ? instead(...all) : original.apply(this, all)
    }
}

export function plants() {
  return {
    'runtime/threads/wake-ports.js': {
      'OutgoingWakePorts.wake': whileOff('wake ports', () => false),
      'OutgoingWakePorts.countWakeWithoutPort': whileOff('wake ports', () => {}),
    },
    'runtime/batches/batch-sender.js': { fitsBatch: whileOff('replication batches', () => false) },
    'runtime/key-stats/stats-codec.js': { decodeKeyStats: whileOff('saved statistics', () => undefined) },
  }
}
