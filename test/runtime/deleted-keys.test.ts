// The deleted keys of a bucket with siblings leave its key list, even if an earlier release built the list.

import { expect, test } from 'vitest'
import { keyEntry } from '../../dist/core/indexing/terms.js'
import type { World } from '../../dist/lab/sim/world.js'
import {
  decodeHeader,
  entryWrite,
  hasOutdatedKeyLists,
  headerWrite,
  listRow,
  ownerRow,
  ownerWrite,
} from '../../dist/storage/list-rows.js'
import { decodeMeta, metaRow } from '../../dist/storage/meta.js'
import type { Write } from '../../dist/storage/store.js'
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

/** Stops the nodes, and gives node 1 the rows of a release whose key lists included deleted keys. */
function downgrade(world: World, writes: readonly Write[] = []): void {
  untilFlushed(world)
  world.crash('process')
  const { disk } = nodeOf(world, 1)
  const meta = disk.rowsWithin('m', 'n').find(({ row }) => row === metaRow)
  const { incarnation } = decodeMeta(meta?.value as Uint8Array)
  const tombstone = entryWrite(listRow(1), keyEntry('deleted', 0), 0)
  disk.commit([tombstone, ownerWrite(incarnation, incarnation, false), ...writes], 'disk', () => {})
  world.pass(100)
}

test('a start replaces the key lists of an earlier release, and keeps its indexes and the lists of transactions', () => {
  const { world, lists } = withDeletedKey()
  keys(world, byPlace)
  for (const prefix of transactionPrefixes) keys(world, { prefix, r: 3 })
  downgrade(world)
  world.start()
  expect(lists()).toMatchObject([
    { id: 2, fields: byPlace.fields, isReady: true },
    { id: 5, fields: [] },
    ...transactionPrefixes.map((prefix, at) => ({ id: 3 + at, prefix, fields: [], isReady: true })),
  ])
  expect(keys(world)).toEqual(['kept'])
  expectRight(world)
})

test.each(['the first start', 'a start that crashed while it replaced the list'])(
  'the key list of an earlier release is rebuilt without a range after %s',
  (start) => {
    const { world, lists } = withDeletedKey()
    downgrade(world)
    const node = nodeOf(world, 1)
    if (start !== 'the first start') {
      world.spawn(1)
      expect(world.runUntil(() => node.disk.peek(`${listRow(1)}\0`) === undefined)).toBe(true)
      world.crash('process')
      expect(hasOutdatedKeyLists(node.disk.peek(ownerRow) as Uint8Array)).toBe(true)
    }
    world.start()
    world.pass(1_000)
    expect(lists()).toMatchObject([{ fields: [], isReady: true, isAutomatic: false }])
    // The owner row, the header and one entry.
    expect(node.disk.rowsWithin('x', 'y')).toHaveLength(3)
    expectRight(world)
  },
)

test('the automatic key list of an earlier release is not rebuilt', () => {
  const { world, lists } = withDeletedKey()
  downgrade(
    world,
    lists().map((list) => headerWrite({ ...list, unusedSince: world.wall() })),
  )
  world.start()
  world.pass(1_000)
  expect(lists()).toEqual([])
  expect(nodeOf(world, 1).disk.rowsWithin('x', 'y')).toEqual([])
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
