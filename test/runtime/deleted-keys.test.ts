// The deleted keys of a bucket with siblings leave its key list, even if an earlier release built the list.

import { expect, test } from 'vitest'
import { keyEntry } from '../../dist/core/indexing/terms.js'
import { decodeHeader, entryWrite, headerWrite, listRow, ownerWrite } from '../../dist/storage/list-rows.js'
import { decodeMeta, metaRow } from '../../dist/storage/meta.js'
import { recordsBucket, snapshotsBucket } from '../../dist/transactions/ports.js'
import { mustPut, nodeOf, startWorld, untilFlushed } from '../lab/sim/helpers.js'
import { byPlace, expectRight, keys } from '../scenarios/ranges/helpers.js'

const transactionPrefixes = [recordsBucket, snapshotsBucket].map((bucket) => `${bucket}\0`)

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

test('a start drops the key lists of an earlier release, and keeps its indexes and the lists of transactions', () => {
  const { world, lists } = withDeletedKey()
  keys(world, byPlace)
  for (const prefix of transactionPrefixes) keys(world, { prefix, r: 3 })
  untilFlushed(world)
  world.crash('process')
  const { disk } = nodeOf(world, 1)
  const meta = disk.rowsWithin('m', 'n').find(({ row }) => row === metaRow)
  const { incarnation } = decodeMeta(meta?.value as Uint8Array)
  const tombstone = entryWrite(listRow(1), keyEntry('deleted', 0), 0)
  disk.commit([tombstone, ownerWrite(incarnation, incarnation, false)], 'disk', () => {})
  world.pass(100)
  world.start()
  expect(lists().map(({ fields }) => fields)).toEqual([byPlace.fields, [], []])
  expect(lists().slice(1)).toMatchObject(transactionPrefixes.map((prefix) => ({ prefix, isReady: true })))
  expect(keys(world)).toEqual(['kept'])
  expectRight(world)
})

test('an earlier release can read the owner row, so a rollback keeps the indexes', () => {
  const earlier = [...(ownerWrite(1, 2, false).value as Uint8Array)].slice(0, -4)
  expect([...(ownerWrite(1, 2).value as Uint8Array)].slice(0, earlier.length)).toEqual(earlier)
})

test.each([
  ['builds a key list again', 'mail\0', [], 0],
  ['keeps an index', 'mail\0', ['date'], 16],
  ['keeps the list of images', `${snapshotsBucket}\0`, [], 16],
])('a rollback %s', (_, prefix, fields, builtForEarlier) => {
  const header = { id: 1, prefix, fields, built: 16 }
  const { row, value } = headerWrite(header) as { row: string; value: Uint8Array }
  expect(JSON.parse(Buffer.from(value.subarray(0, -4)).toString()).built).toBe(builtForEarlier)
  expect(decodeHeader({ row, value })).toEqual(header)
})
