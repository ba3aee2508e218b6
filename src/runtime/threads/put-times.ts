// Records when a node stores each put, which is when other threads can first read it there. `ringspun tune`
// enables this in its own cluster, whose keys are numbers. Unless enabled, none of this code runs.

import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Key } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { now } from './clock.js'

/** When the node stored each key's latest version, on the clock that all threads share. 0 means never. */
export type PutTimes = Float64Array

export function createPutTimes(keys: number): PutTimes {
  return new Float64Array(createSharedMemory('put times', keys * 8), 0, keys)
}

export function notePutTimes(memory: ObjectBuffer, times: PutTimes): void {
  const put = memory.put.bind(memory)
  memory.put = (key, hash, value, state, stored) => {
    const isStored = put(key, hash, value, state, stored)
    const number = numberOf(key)
    if (number < times.length) times[number] = now()
    return isStored
  }
}

/** Returns NaN for a key that is not a number. */
function numberOf(key: Key): number {
  return Number(key.slice(key.indexOf('\0') + 1))
}
