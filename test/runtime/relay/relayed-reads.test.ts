// Tests the gets that a holder declines, postpones or answers with corrupt bytes.

import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { answerReads, RelayedReads } from '../../../dist/runtime/relay/relayed-reads.js'
import { copied } from '../../../dist/storage/buffer/reader.js'

const hash = 7

function objectOf(stamp: number, value = Buffer.alloc(1)) {
  const dot = { actor: 1, counter: stamp }
  return {
    clock: [{ ...dot, time: 0 }],
    siblings: [{ dot, stamp, expires: 0, deleted: false, encoding: 0, value }],
  }
}

/** A stand-in for `SharedReads` that finds these bytes under every key. */
function holding(bytes: Uint8Array) {
  return { read: () => copied, firstNode: 1, copy: { bytes, valueStart: 0, valueEnd: bytes.length } }
}

function connect(shared: object | undefined, w = 2) {
  const open = new Map()
  const events: string[] = []
  const batches: Buffer[] = []
  const ports = {
    wOf: () => w,
    isMemoryCache: () => false,
    messageOf: (request) => open.get(request),
    respond: ({ request }) => events.push(`answered ${request}`),
    sendToGateway: ({ request }) => events.push(`sent ${request}`),
  }
  const reads = new RelayedReads(ports, (gets) => batches.push(Buffer.from(gets)))
  const call = (request: number, type: string, more = {}) => {
    open.set(request, { type, key: 'b\0k', hash, conflicts: 'last-write-wins', n: 3, r: 2, ...more })
    return reads.intercept({ request, message: open.get(request) }, true)
  }
  const roundTrip = async () => {
    await Promise.resolve()
    expect(batches).toHaveLength(1)
    reads.receive(Buffer.from(answerReads(shared, batches.pop())))
    return events.splice(0)
  }
  return { reads, open, call, roundTrip }
}

test("a key's requests follow a declined get in call order, unless they have ended", async () => {
  const { open, call, roundTrip } = connect(undefined)
  expect([
    call(1, 'get'),
    call(2, 'put'),
    call(3, 'put', { exact: true }),
    call(4, 'get', { w: 2 }),
  ]).not.toContain(false)
  expect(call(5, 'put', { hash: 8 })).toBe(false)
  open.delete(2)
  expect(await roundTrip()).toEqual(['sent 1', 'sent 3', 'sent 4'])
  expect([call(6, 'put', { exact: true }), call(7, 'get', { w: 2 })]).toEqual([false, false])
})

test('the holder answers an exact get, unless the thread has an undecided write of its key', async () => {
  const { copy } = holding(encodeObject(objectOf(1), hash))
  const { reads, call, roundTrip } = connect({ readExact: () => copied, firstNode: 1, copy })
  const respond = (request: number, message: object) => reads.withOwnWrites({ request, message })
  call(1, 'put', { exact: true })
  respond(1, { type: 'put-failed', code: 'coordinator-lost' })
  expect(call(2, 'get', { w: 2 })).toBe(false)
  call(3, 'put', { exact: true })
  respond(3, { type: 'put-answered' })
  expect(call(4, 'get', { w: 2 })).toBe(true)
  expect(await roundTrip()).toEqual(['answered 4'])
})

test('a put that ends while it waits for a get frees its value', async () => {
  setFlagsFromString('--expose-gc')
  const { open, call, roundTrip } = connect(undefined)
  call(1, 'get')
  for (const request of [2, 3]) call(request, 'put', { value: Buffer.alloc(1) })
  const value = new WeakRef(open.get(2).value)
  open.delete(2)
  await setImmediate()
  runInNewContext('gc')()
  expect(value.deref()).toBeUndefined()
  expect(await roundTrip()).toEqual(['sent 1', 'sent 3'])
})

test('large results take several round trips, and a put waits for all of them', async () => {
  const { call, roundTrip } = connect(holding(encodeObject(objectOf(1, Buffer.alloc(200_000)), hash)))
  for (const request of [1, 2, 3]) call(request, 'get')
  call(4, 'put')
  expect(await roundTrip()).toEqual(['answered 1', 'answered 2'])
  expect(await roundTrip()).toEqual(['answered 3', 'sent 4'])
})

test('only the get of a cache reads the memory of a slow node', async () => {
  const read = ({ acceptsSlowNode }) => (acceptsSlowNode ? copied : undefined)
  const { call, roundTrip } = connect({ ...holding(encodeObject(objectOf(1), hash)), read })
  call(1, 'get', { key: '@cache:pages\0k', n: 1, r: 1 })
  call(2, 'get', { n: 1, r: 1 })
  expect(await roundTrip()).toEqual(['answered 1', 'sent 2'])
})

test('a get whose object has a wrong checksum goes to a gateway', async () => {
  const { call, roundTrip } = connect(holding(encodeObject(objectOf(1), hash + 1)))
  call(1, 'get')
  expect(await roundTrip()).toEqual(['sent 1'])
})

test("with r + w <= n, a gateway's response is merged with the latest version in memory", async () => {
  const { reads, call, roundTrip } = connect({ readValue() {}, decode() {}, latest: () => objectOf(2) }, 1)
  call(1, 'get')
  expect(await roundTrip()).toEqual(['sent 1'])
  const stampAfter = (object) =>
    reads.withOwnWrites({ request: 1, message: { type: 'get-answered', object } }).message.object.siblings[0]
      .stamp
  expect([undefined, objectOf(1), objectOf(3)].map(stampAfter)).toEqual([2, 2, 3])
})
