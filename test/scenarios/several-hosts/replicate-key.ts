// Helpers for scenarios with two hosts, each a simulated world. They copy an object directly from one host to
// the other, without a home.

import { hashOf } from '../../../dist/core/ring/ring.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey, type SimWrite } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { answerOf, mustGet } from '../../lab/sim/helpers.js'

/** Encodes the object for a host. The checksum depends on that host's hash of the key. */
export function encodedFor(world: World, key: string, { clock, siblings }: StoredObject): Uint8Array {
  return encodeObject({ clock, siblings }, hashOf(world.ring, internalKey(key)))
}

/** Makes a host merge this object into its own. */
export function merge(world: World, key: string, object: StoredObject, options: SimWrite = {}) {
  const value = encodedFor(world, key, object)
  return answerOf(world, world.client.put(key, value, { ...options, change: 'merge' }))
}

/** Makes `to` merge the object that `from` holds for the key. */
export function replicateKey(from: World, to: World, key: string, options: SimWrite = {}): void {
  const { conflicts = 'siblings' } = options
  const { object } = mustGet(from, key, { conflicts })
  if (object === undefined) return
  const answer = merge(to, key, object, options)
  if (answer.type !== 'put-answered') throw new Error(`${key} was not merged: ${JSON.stringify(answer)}`)
}
