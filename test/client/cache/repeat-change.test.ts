// A socket client's change whose holder exits, and whose retry then fails.

import { describe, expect, test } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { removeKey, setKey } from '../../../dist/client/cache/changes/key-changes.js'
import { HolderCalls } from '../../../dist/client/cache/store/holder-calls.js'
import { RelayedCalls } from '../../../dist/runtime/relay/relayed-calls.js'
import { fixed } from './deadlines.js'

const stored = { key: 'k', text: 'k' }
const entry = { bytes: Buffer.alloc(1) }

function connect(failure: RingspunError) {
  const calls = new RelayedCalls(undefined, () => {})
  const tables = {
    holdsWrites: () => false,
    holderProgress() {
      throw failure
    },
  }
  const holder = new HolderCalls(calls, tables, 'pages', { bucket: {}, warnIfTooLarge() {} })
  const deadline = fixed()
  return { calls, deadline, context: { tables, entries: { holder }, scopeSlots: [] } }
}

describe.each([
  ['set', ({ context, deadline }) => setKey(context, stored, entry, deadline)],
  ['delete', ({ context, deadline }) => removeKey(context, stored, deadline)],
])('a %s whose holder exits', (_name, change) => {
  test.each([
    { isSent: true, failure: 'expired', code: 'coordinator-lost' },
    { isSent: true, failure: 'deadline', code: 'deadline' },
    { isSent: false, failure: 'expired', code: 'expired' },
  ])('reports $failure as $code if isSent is $isSent', async ({ isSent, failure, code }) => {
    const client = connect(new RingspunError(failure, 'the retry has failed'))
    const changed = change(client)
    if (isSent) await Promise.resolve()
    client.calls.close()
    await expect(changed).rejects.toMatchObject({ code })
  })
})
