// Replaces this thread's globals as jsdom does: timers are numbers, and typed arrays and signals come from
// another realm. It then uses the library, and throws on any error.

import assert from 'node:assert/strict'
import { createContext, runInContext } from 'node:vm'

const { setInterval: interval, setTimeout: timeout } = globalThis
globalThis.setInterval = (...given) => Number(interval(...given))
globalThis.setTimeout = (...given) => Number(timeout(...given))
delete globalThis.setImmediate
delete globalThis.AbortSignal
globalThis.Uint8Array = runInContext('Uint8Array', createContext({}))

const dist = new URL('../../dist/', import.meta.url)
const { Cluster } = await import(new URL('ringspun.js', dist).href)
const { Writer } = await import(new URL('base/bytes.js', dist).href)
const { decodeEnvelope, encodeEnvelope } = await import(new URL('core/protocol/codec.js', dist).href)

// A signal that is not an instance of any class known in this realm.
class Signal {
  aborted = false
  listeners = new Set()
  addEventListener = (_name, listener) => this.listeners.add(listener)
  removeEventListener = (_name, listener) => this.listeners.delete(listener)
  abort() {
    this.aborted = true
    for (const listener of this.listeners) listener()
  }
}

const cluster = await Cluster.open({ nodes: 3, partitions: 8, memory: 32 * 1024 * 1024, log: () => {} })
const bucket = cluster.bucket('b', { conflicts: 'last-write-wins' })
for (const bytes of [Buffer.from('x'), new Uint8Array([120])]) {
  await bucket.put(bytes, { at: new Date(5), bytes })
  const { value } = await bucket.get('x')
  assert.deepEqual([value.at.getTime(), String(value.bytes)], [5, 'x'])
  await bucket.put('raw', bytes)
  assert.equal(String((await bucket.get('raw', { pr: 2 })).value), 'x')
}
const signal = new Signal()
const writing = bucket.put('y', 1, { signal })
signal.abort()
await assert.rejects(writing, { code: 'aborted-in-flight' })
assert.equal(signal.listeners.size, 0)
await cluster.close()

// Hints and histories are embedded as bytes in other messages.
const writer = new Writer()
const address = (kind, node) => ({ kind, node, partition: 0 })
const message = {
  type: 'store-hint',
  key: 'k',
  hash: 1,
  owner: 2,
  object: Buffer.from('object'),
  level: 'os',
  neededForQuorum: true,
}
encodeEnvelope(writer, {
  to: address('hinted-handoff', 1),
  from: address('gateway', 0),
  request: 1,
  deadline: 5,
  message,
})
assert.equal(String(decodeEnvelope(writer.bytes, 0, writer.length).message.object), 'object')
