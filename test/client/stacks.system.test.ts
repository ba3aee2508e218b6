// The stack trace of a failed request includes the application code that awaits it, even though the failure
// arrived as a message.

import { expect, test } from 'vitest'
import { errorOf, openSmall } from './helpers.js'

test.each(['one request', 'one of several'])(
  'the stack trace names the function that awaits %s',
  async (what) => {
    const cluster = await openSmall()
    const bucket = cluster.bucket('stacks')
    await bucket.put('taken', 1)
    const reserve = () => bucket.put('taken', 2, { condition: 'absent' })
    async function reserveSeat() {
      if (what === 'one request') await reserve()
      else await Promise.all([bucket.get('taken'), reserve()])
    }
    const { code, stack } = (await errorOf(reserveSeat)) as Error & { code: string }
    expect(code).toBe('condition-failed')
    expect(stack).toMatch(/reserveSeat .*stacks\.system\.test/)
  },
)
