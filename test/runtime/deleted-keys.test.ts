// The deleted keys of a bucket with siblings leave its key list, even if an earlier release built the list.

import { expect, test } from 'vitest'
import { keyEntry } from '../../dist/core/indexing/terms.js'
import { entryWrite, formatWithTombstones, listRow, ownerWrite } from '../../dist/storage/list-rows.js'
import { decodeMeta, metaRow } from '../../dist/storage/meta.js'
import { mustPut, nodeOf, startWorld, untilFlushed } from '../lab/sim/helpers.js'
import { byPlace, expectRight, keys } from '../scenarios/ranges/helpers.js'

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

test('a start drops the key lists of an earlier release, and keeps its indexes', () => {
  const { world, lists } = withDeletedKey()
  keys(world, byPlace)
  untilFlushed(world)
  world.crash('process')
  const { disk } = nodeOf(world, 1)
  const meta = disk.rowsWithin('m', 'n').find(({ row }) => row === metaRow)
  const { incarnation } = decodeMeta(meta?.value as Uint8Array)
  const tombstone = entryWrite(listRow(1), keyEntry('deleted', 0), 0)
  disk.commit([tombstone, ownerWrite(incarnation, incarnation, formatWithTombstones)], 'disk', () => {})
  world.pass(100)
  world.start()
  expect(lists().map(({ fields }) => fields)).toEqual([byPlace.fields])
  expect(keys(world)).toEqual(['kept'])
  expectRight(world)
})
