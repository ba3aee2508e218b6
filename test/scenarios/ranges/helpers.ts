// Helpers for writes and range queries in the simulated world.

import { expect } from 'vitest'
import { pack } from '../../../dist/client/values/pack.js'
import { keyOfEntry } from '../../../dist/core/indexing/terms.js'
import { textsIn } from '../../../dist/core/protocol/key-list.js'
import type { Range, TryRange } from '../../../dist/core/protocol/range.js'
import { internalKey, keyIn, type SimWrite, simBucket } from '../../../dist/lab/sim/client.js'
import { wrongList } from '../../../dist/lab/sim/list-check.js'
import { placeField } from '../../../dist/lab/sim/oracle.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { IndexMemory } from '../../../dist/runtime/indexes/index-memory.js'
import { answerOf, mustPut } from '../../lab/sim/helpers.js'

export const latest: SimWrite = { conflicts: 'last-write-wins' }

export function valueAt(at: number): Uint8Array {
  return pack({ [placeField]: at }, 100)
}

export function place(world: World, key: string, at: number, options: SimWrite = {}): void {
  mustPut(world, key, valueAt(at), { ...latest, encoding: 2, ...options })
}

export function questionOf(world: World, asked: Partial<Range> | Partial<TryRange>): Range | TryRange {
  const prefix = internalKey(keyIn(world.generations.of(simBucket), ''))
  const bounds = { from: '', to: '\u0100', limit: 1_000, isReverse: false }
  return { type: 'range', prefix, fields: [], ...bounds, n: world.replicaCount, r: 2, ...asked } as
    | Range
    | TryRange
}

export function ask(world: World, asked: Partial<Range> | Partial<TryRange> = {}, timeoutMs?: number) {
  return answerOf(world, world.client.send(questionOf(world, asked), timeoutMs))
}

/** Returns the keys of a range, or its error code. */
export function keys(world: World, asked: Partial<Range> = {}, timeoutMs?: number): string[] | string {
  const answer = ask(world, asked, timeoutMs)
  if (answer.type !== 'range-answered') return (answer as { readonly code: string }).code
  return textsIn(answer.entries).map((entry) => keyOfEntry(entry, asked.fields?.length ?? 0))
}

export const byPlace = { fields: [placeField] }

export function expectRight(world: World): void {
  for (const node of world.nodes.values()) expect(wrongList(node, world.ring)).toBeUndefined()
}

/** Overrides the memory limits of the lists on all running nodes. */
export function limitLists(world: World, limits: { pinnedBytesMax?: number; changeBytesMax?: number }): void {
  for (const { dispatcher: host } of world.nodes.values())
    Object.assign(host?.engine.tasks.find((task) => task instanceof IndexMemory) as object, limits)
}
