// Tests what a handover does to the calls that an attached thread has asked the owning thread to run.

import { describe, expect, test } from 'vitest'
import type { OwnerRequest } from '../../../dist/client/attach/handle.js'
import { OwnerCalls } from '../../../dist/client/attach/owner-calls.js'

function open(isDetached = false) {
  const posted: OwnerRequest[] = []
  const outcomes: unknown[] = []
  const calls: OwnerCalls = new OwnerCalls({
    post: (message) => message.type === 'ask' && posted.push(message.wanted),
    holdIfDetached: () => isDetached && calls.hold(),
  })
  const ask = (wanted: OwnerRequest) =>
    calls.send({
      wanted,
      details: {},
      resolve: (result) => outcomes.push(result),
      reject: ({ code }) => outcomes.push(code),
    })
  return { calls, posted, outcomes, ask }
}

function handOver({ calls }: ReturnType<typeof open>): ReturnType<typeof open> {
  const next = open()
  calls.hold()
  calls.moveTo(next.calls)
  return next
}

const flush: OwnerRequest = { type: 'admin', call: { method: 'flush' } }
const closed = { code: 'closed', reason: 'the cluster is closed', details: {} } as const

describe.each<[string, OwnerRequest]>([
  ['clear', { type: 'clear', bucket: 'b' }],
  ['dropBucket', { type: 'admin', call: { method: 'dropBucket', bucket: 'b' } }],
])('%s', (_name, deletion) => {
  test('is indeterminate if it was sent, and the next holder does not run it', () => {
    const last = open()
    last.ask(deletion)
    expect(last.calls.hasUnrepeatable).toBe(true)
    expect([handOver(last).posted, last.outcomes]).toEqual([[], ['coordinator-lost']])
  })

  test('goes only to the next holder if the last one is stopping, or has stopped unnoticed', () => {
    const [stopping, stopped] = [open(), open(true)]
    stopping.calls.hold()
    for (const last of [stopping, stopped]) {
      last.ask(deletion)
      expect([handOver(last).posted, last.posted, last.outcomes]).toEqual([[deletion], [], []])
    }
  })

  test('goes to the next holder if the last one has refused it', () => {
    const last = open()
    last.ask(deletion)
    last.calls.hold()
    last.calls.receive({ type: 'answered', call: 1, failure: closed })
    expect([handOver(last).posted, last.outcomes]).toEqual([[deletion], []])
  })
})

test('an idempotent call is repeated, and later calls follow it to the next holder', () => {
  const last = open()
  last.ask(flush)
  const next = handOver(last)
  last.ask({ type: 'declare-types' })
  expect(next.posted).toEqual([flush, { type: 'declare-types' }])
  next.calls.receive({ type: 'answered', call: 1, result: 'flushed' })
  expect(last.outcomes).toEqual(['flushed'])
})

test.each(['set-bucket', 'resume-snapshots', 'decide'])(
  '%s is left to the component that hands it over',
  (type) => {
    const last = open()
    last.ask({ type } as OwnerRequest)
    expect([handOver(last).posted, last.outcomes]).toEqual([[], []])
  },
)

test('without a next holder, a pending call is indeterminate and a later one is refused', () => {
  const { calls, posted, outcomes, ask } = open()
  ask(flush)
  calls.end()
  calls.hold()
  ask(flush)
  expect([posted, outcomes]).toEqual([[flush], ['coordinator-lost', 'closed']])
})
