// Tests that an attached thread's writes wait until the owning thread has stored their bucket's properties.

import { expect, test } from 'vitest'
import { type NotStored, UnstoredBuckets } from '../../../dist/client/attach/unstored-buckets.js'
import { Buckets } from '../../../dist/client/catalog/buckets.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { codesOf, requestOf, settingsOf } from '../catalog/helpers.js'

const diskFull: NotStored = { code: 'storage-unavailable', reason: 'full', details: {}, stored: undefined }

const defaults = { conflicts: 'siblings' } as const

function open(settings = settingsOf(), hasDirectory = true) {
  const buckets = new Buckets(settings)
  const asked: { readonly properties: object; readonly done: (failure?: NotStored) => void }[] = []
  const sent: string[] = []
  const replies: Envelope[] = []
  const requests = new Map<number, Envelope>()
  const send = ({ message }: Envelope) => void sent.push(message.type)
  const unstored = new UnstoredBuckets({
    buckets,
    hasDirectory,
    store: (_name, { properties }, done) => void asked.push({ properties, done }),
    envelopeOf: (id) => requests.get(id),
    send,
    reply: (response) => void replies.push(response),
    logError: () => {},
  })
  const submit = (type: 'put' | 'get', bucket = 'b', fields = {}) => {
    const request = { ...requestOf(type, bucket, fields), request: requests.size + 1 }
    requests.set(request.request, request)
    if (!unstored.intercept(request)) send(request)
  }
  const respond = (failure?: NotStored) => asked.shift()?.done(failure)
  return { buckets, unstored, asked, sent, replies, requests, submit, respond }
}

test('a write that has failed while it waited is not sent', () => {
  const { unstored, sent, requests, submit, respond } = open()
  unstored.use('b', { ttl: 5 }, defaults)
  submit('put')
  submit('get')
  requests.delete(1)
  respond()
  expect(sent).toEqual(['get'])
})

test('a write waits for all unstored changes of its bucket, and a later read waits behind it', () => {
  const { unstored, sent, submit, respond } = open()
  unstored.use('b', { ttl: 5 }, defaults)
  unstored.use('b', { w: 3 }, defaults)
  submit('get')
  submit('put', 'other')
  expect(sent.splice(0)).toEqual(['get', 'put'])
  submit('put')
  submit('get')
  respond()
  expect(sent).toEqual([])
  respond()
  expect(sent).toEqual(['put', 'get'])
})

test('the first write to a bucket without properties waits until the bucket is recorded', () => {
  const { unstored, sent, submit, respond } = open()
  unstored.record('b')
  submit('put')
  expect(sent).toEqual([])
  respond()
  expect(sent).toEqual(['put'])
})

test('if the properties cannot be stored, the waiting writes are refused, and the next write tries again', () => {
  const { unstored, asked, sent, replies, submit, respond } = open()
  unstored.use('b', { ttl: 5 }, defaults)
  submit('put')
  submit('get')
  respond(diskFull)
  expect([codesOf(replies), sent.splice(0), asked]).toEqual([['storage-unavailable'], ['get'], []])
  submit('put')
  expect([sent, asked]).toMatchObject([[], [{ properties: { ttl: 5 } }]])
  respond()
  expect(sent).toEqual(['put'])
})

test('a failed setBucket returns to the stored properties', async () => {
  const { buckets, unstored, respond } = open()
  const changed = unstored.set('b', { ttl: 5 }, defaults)
  expect(buckets.get('b').ttl).toBe(5)
  respond({ ...diskFull, stored: { ttl: 1 } })
  await expect(changed).rejects.toMatchObject({ code: 'storage-unavailable' })
  expect(buckets.get('b').ttl).toBe(1)
})

test('after a handover, writes wait until the next holder has stored the properties', () => {
  const [last, next] = [open(), open()]
  last.unstored.use('b', { ttl: 5 }, defaults)
  last.unstored.moveTo(next.unstored)
  next.submit('put')
  expect([next.sent, next.buckets.get('b').ttl]).toEqual([[], 5])
  next.respond()
  expect(next.sent).toEqual(['put'])
})

test('under a holder of 0.9.0, a bucket without options has siblings, because it may exist already', () => {
  const { unstored, buckets, asked } = open({ ...settingsOf(), passed: undefined })
  unstored.use('b', {}, {})
  unstored.use('named', { exact: true }, {})
  expect([buckets.get('b').conflicts, buckets.get('named').exact]).toEqual(['siblings', true])
  expect(asked.map(({ properties }) => properties)).toEqual([{}, { exact: true }])
})

test('a read waits for the mode of a bucket that is being stored', () => {
  const { unstored, sent, submit, respond } = open()
  unstored.use('b', {}, {})
  unstored.endDraft('b')
  submit('get')
  expect(sent).toEqual([])
  respond()
  expect(sent).toEqual(['get'])
})

test('under a holder of 0.9.0, an exact read is never sent to a bucket that turns out to have siblings', () => {
  const { unstored, sent, replies, submit, respond } = open({ ...settingsOf(), passed: undefined })
  unstored.use('b', { exact: true }, {})
  for (let call = 0; call < 2; call++) {
    submit('get', 'b', { w: 2 })
    respond({ code: 'option-invalid', reason: 'not exact', details: {}, stored: {} })
  }
  expect([sent, codesOf(replies)]).toEqual([[], ['option-invalid', 'option-invalid']])
  expect(replies[0].message.type).toBe('get-failed')
})

test.each([
  ['has stored the bucket', undefined],
  ['cannot store a new bucket', diskFull],
  ['cannot store the change of an exact bucket', { ...diskFull, stored: { exact: true } }],
])('an exact read goes ahead once a holder of 0.9.0 %s', (_, failure) => {
  const { unstored, sent, submit, respond } = open({ ...settingsOf(), passed: undefined })
  unstored.use('b', { exact: true }, {})
  submit('get', 'b', { w: 2 })
  respond(failure)
  expect(sent).toEqual(['get'])
})

test('a holder of 0.9.0 that takes over learns of a new bucket only with its options', () => {
  const [last, next] = [open(), open({ ...settingsOf(), passed: undefined })]
  last.unstored.use('b', { exact: true }, {})
  last.unstored.moveTo(next.unstored)
  expect(next.asked.map(({ properties }) => properties)).toEqual([{ exact: true }])
})

test('an exact read that waits for a holder of 0.9.0 also waits for its successor', () => {
  const [last, next] = [open({ ...settingsOf(), passed: undefined }), open()]
  last.unstored.use('b', { exact: true }, {})
  next.buckets.reset('b', {})
  last.unstored.moveTo(next.unstored)
  next.submit('get', 'b', { w: 2 })
  next.respond({ code: 'option-invalid', reason: 'not exact', details: {}, stored: {} })
  expect([next.sent, codesOf(next.replies)]).toEqual([[], ['option-invalid']])
})

test('an exact read waits for a holder of 0.9.0 even without a directory', () => {
  const { unstored, sent, submit, respond } = open({ ...settingsOf(), passed: undefined }, false)
  unstored.use('b', { exact: true }, {})
  submit('get', 'b', { w: 2 })
  expect(sent).toEqual([])
  respond()
  expect(sent).toEqual(['get'])
})
