// The deleted keys of a bucket with siblings leave its key list, even if an earlier release built the list.

import { expect, test } from 'vitest'
import { Writer } from '../../dist/base/bytes.js'
import { sealed } from '../../dist/base/crc.js'
import { keyEntry } from '../../dist/core/indexing/terms.js'
import type { World } from '../../dist/lab/sim/world.js'
import { decodeHeader, entryWrite, headerWrite, listRow, ownerWrite } from '../../dist/storage/list-rows.js'
import { decodeMeta, metaRow } from '../../dist/storage/meta.js'
import { mustPut, nodeOf, startWorld, untilFlushed } from '../lab/sim/helpers.js'
import { byPlace, expectRight, keys } from '../scenarios/ranges/helpers.js'

const tombstone = entryWrite(listRow(1), keyEntry('deleted', 0), 0)

function withChecksum(bytes: Uint8Array): Uint8Array {
  const writer = new Writer(64)
  writer.raw(bytes)
  return sealed(writer)
}

function withDeletedKey() {
  const world = startWorld({ seed: 1, nodes: 3 })
  mustPut(world, 'kept', 'v', { w: 3 })
  const { context } = mustPut(world, 'deleted', 'v', { w: 3 })
  expect(keys(world)).toEqual(['deleted', 'kept'])
  mustPut(world, 'deleted', '', { change: 'delete', context, w: 3 })
  return { world, lists: () => nodeOf(world, 1).dispatcher?.engine.indexes.all ?? [] }
}

test('a deleted key leaves the key list of a bucket with siblings', () => {
  const { world, lists } = withDeletedKey()
  untilFlushed(world)
  expect(keys(world, { r: 3 })).toEqual(['kept'])
  expect(lists().map(({ sorted }) => sorted.count)).toEqual([1])
})

/** Stops the nodes, and gives node 1 the rows of a release whose key lists included deleted keys. */
function downgrade(world: World): void {
  untilFlushed(world)
  world.crash('process')
  const { disk } = nodeOf(world, 1)
  const meta = disk.rowsWithin('m', 'n').find(({ row }) => row === metaRow)
  const { incarnation } = decodeMeta(meta?.value as Uint8Array)
  const { row, value } = ownerWrite(incarnation, incarnation)
  const withoutRevision = withChecksum((value as Uint8Array).subarray(0, -5))
  disk.commit([tombstone, { row, value: withoutRevision }], 'disk', () => {})
  world.pass(100)
}

test.each([0, 1, 2, 5])('lists in the old format are rebuilt, also after a crash at %d ms', (crashMs) => {
  const { world } = withDeletedKey()
  keys(world, byPlace)
  downgrade(world)
  if (crashMs > 0) {
    world.spawn(1)
    world.pass(crashMs)
    world.crash('process')
  }
  world.start()
  expect(keys(world, { r: 3 })).toEqual(['kept'])
  world.pass(1_000)
  expect(
    nodeOf(world, 1)
      .disk.rowsWithin('x', 'y')
      .map(({ row }) => row),
  ).not.toContain(tombstone.row)
  expectRight(world)
})

test("a key list keeps the progress that the previous release's header states", () => {
  const header = { id: 1, prefix: 'mail\0', fields: [], built: 16 }
  const value = withChecksum(Buffer.from(JSON.stringify({ ...header, built: 0, builtInRevision: 16 })))
  expect(decodeHeader({ row: headerWrite(header).row, value })).toEqual(header)
})
