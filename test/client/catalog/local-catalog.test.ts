// Tests which requests may leave the owning thread: the write gate, and the wait for unstored properties.

import { describe, expect, test } from 'vitest'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { LocalCatalog } from '../../../dist/owner/catalog/local-catalog.js'
import { codesOf, FakeDisk, requestOf } from './helpers.js'

const siblings = { conflicts: 'siblings' }

function open() {
  const disk = new FakeDisk()
  const buckets = disk.open()
  /** Each request that has left, with the bucket's properties on disk at that moment. */
  const sent: [type: string, stored: unknown][] = []
  const replies: Envelope[] = []
  const messages = []
  const send = ({ message }: Envelope) => {
    sent.push([message.type, disk.given.get('b')])
    messages.push(message)
  }
  const catalog = new LocalCatalog(buckets, send, (reply) => replies.push(reply))
  const submit = (request: Envelope) => catalog.submit(request)
  const refusals = () => expect.poll(() => codesOf(replies), { interval: 2, timeout: 10_000 })
  return { disk, buckets, catalog, sent, messages, refusals, submit }
}

describe('new properties', () => {
  test('apply at once, but a write waits until they are on disk, and a later read waits behind it', async () => {
    const { catalog, sent, submit } = open()
    const stored = catalog.set('b', { ttl: 5 })
    expect(catalog.propertiesOf('b').ttl).toBe(5)
    for (const type of ['get', 'put', 'get'] as const) submit(requestOf(type, 'b'))
    expect(sent).toEqual([['get', undefined]])
    await stored
    expect(sent.slice(1)).toEqual([
      ['put', { ...siblings, ttl: 5 }],
      ['get', { ...siblings, ttl: 5 }],
    ])
  })

  test('hold the write to an existing bucket until the last of several changes is on disk', async () => {
    const { buckets, catalog, sent, submit } = open()
    buckets.set('b', { ttl: 1 })
    const changes = [catalog.set('b', { ttl: 5 }), catalog.set('b', { w: 3 })]
    submit(requestOf('put', 'b'))
    await Promise.all(changes)
    expect(sent).toEqual([['put', { ...siblings, ttl: 5, w: 3 }]])
  })

  test('do not hold the writes to another bucket', async () => {
    const { buckets, catalog, sent, submit } = open()
    buckets.set('b', { ttl: 1 })
    const stored = catalog.set('other', { ttl: 5 })
    submit(requestOf('put', 'b'))
    expect(sent).toHaveLength(1)
    await stored
  })

  test('that cannot be stored are reverted, and the waiting writes are refused', async () => {
    const { disk, buckets, catalog, sent, refusals, submit } = open()
    buckets.set('b', { ttl: 1 })
    disk.isFull = true
    const stored = catalog.set('b', { ttl: 5 })
    for (const type of ['put', 'get'] as const) submit(requestOf(type, 'b'))
    await expect(stored).rejects.toThrow('the disk is full')
    await refusals().toEqual(['storage-unavailable'])
    expect([sent, catalog.propertiesOf('b').ttl]).toEqual([[['get', { ...siblings, ttl: 1 }]], 1])
  })
})

describe('the write gate', () => {
  test('records a persistent bucket before its first write', async () => {
    const { buckets, sent, submit } = open()
    submit(requestOf('put', 'b'))
    expect(sent).toEqual([])
    await buckets.queue.drained()
    expect(sent).toEqual([['put', { ...siblings }]])
  })

  test('refuses a write to a frozen bucket, but passes reads and merges', async () => {
    const { buckets, sent, refusals, submit } = open()
    buckets.set('b', { ttl: 1 })
    buckets.frozen.add('b')
    for (const change of ['value', 'delete', 'merge']) submit(requestOf('put', 'b', { change }))
    submit(requestOf('get', 'b'))
    expect(sent.map(([type]) => type)).toEqual(['put', 'get'])
    await refusals().toEqual(['unavailable', 'unavailable'])
  })

  test('refuses every write to a dropped bucket', async () => {
    const { buckets, sent, refusals, submit } = open()
    buckets.set('b', { ttl: 1 })
    buckets.forget('b')
    for (const change of ['value', 'merge']) submit(requestOf('put', 'b', { change }))
    await buckets.queue.drained()
    expect(sent).toEqual([])
    await refusals().toEqual(['bucket-dropped', 'bucket-dropped'])
  })

  test('makes a write exact that was created before its bucket became so, unless it is a merge', () => {
    const { buckets, messages, submit } = open()
    buckets.set('b', { exact: true })
    for (const change of ['value', 'merge']) submit(requestOf('put', 'b', { change }))
    expect(messages).toMatchObject([
      { change: 'value', exact: true, conflicts: 'last-write-wins', w: 2, dw: 2, pw: 2 },
      { change: 'merge', exact: false },
    ])
  })

  test('refuses an exact write to a bucket that is not exact', async () => {
    const { buckets, sent, refusals, submit } = open()
    buckets.set('b', { ttl: 1 })
    submit(requestOf('put', 'b', { exact: true }))
    expect(sent).toEqual([])
    await refusals().toEqual(['unavailable'])
  })

  test('holds a read until it knows the mode of a bucket that is being created', async () => {
    const { buckets, catalog, sent, submit } = open()
    catalog.endDraft('b')
    submit(requestOf('get', 'b'))
    expect(sent).toEqual([])
    await buckets.queue.drained()
    expect(sent).toEqual([['get', siblings]])
  })

  test('checks a waiting write again when it is released', async () => {
    const { buckets, catalog, sent, refusals, submit } = open()
    const stored = catalog.set('b', { ttl: 5 })
    submit(requestOf('put', 'b'))
    buckets.frozen.add('b')
    await stored
    expect(sent).toEqual([])
    await refusals().toEqual(['unavailable'])
  })
})
