// Checks and evicts the objects that a node counts as flushed. The node may drop such an object and its log
// record at any time, so a wrong mark loses data, but only much later.
//
// Invariant: a flushed object equals its row.

import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { entryState } from '../../storage/buffer/layout.js'
import { objectRow } from '../../storage/row-keys.js'
import type { SimNode } from './node.js'
import type { Held } from './recount.js'

type FlushedObject = Omit<Held, 'ends'>

function flushedObjectsOf({ dispatcher, storage }: SimNode): FlushedObject[] {
  if (dispatcher === undefined || storage === undefined) return []
  const { memory } = storage
  const { index } = memory
  const flushed: FlushedObject[] = []
  memory.walk(0, Number.POSITIVE_INFINITY, (key, hash, object) => {
    if (memory.state(index.unit(index.find(key, hash))) === entryState.flushed)
      flushed.push({ key, hash, object })
  })
  return flushed
}

/** Describes the first flushed object of a running node that differs from its row. */
export function wrongFlushedObject(node: SimNode, ring: Ring): string | undefined {
  const wrong = flushedObjectsOf(node).find(({ key, hash, object }) => {
    const row = node.disk.peek(objectRow(partitionOf(ring, hash), key))
    return row === undefined || Buffer.compare(row, object) !== 0
  })
  return wrong && `node ${node.node}: ${JSON.stringify(wrong.key)}`
}

/** Evicts all flushed objects of a running node, as a burst of writes to another bucket would. */
export function evictFlushed(node: SimNode): void {
  const memory = node.storage?.memory
  if (memory === undefined) return
  for (const { key, hash } of flushedObjectsOf(node)) {
    const slot = memory.index.find(key, hash)
    memory.evict(slot, memory.index.unit(slot))
  }
}
