// Compares the per-key ordering of commands with a simple reference model. A command may run when no earlier
// unfinished command shares a key with it in a conflicting mode.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { KeyOrder, type Lane, type Ticket } from '../../dist/server/key-order.js'
import { conflictsOf, type LockMode, lockModes } from '../../dist/server/lock-modes.js'
import { runs } from '../support/runs.js'

class TestTicket implements Ticket<TestTicket> {
  blockedOn = 0
  lane: Lane<TestTicket> | undefined
  moreLanes: Lane<TestTicket>[] | undefined
  readonly keys: readonly string[]
  readonly mode: LockMode
  constructor(keys: readonly string[], mode: LockMode) {
    this.keys = keys
    this.mode = mode
  }
}

const command = fc.record({
  keys: fc.array(fc.constantFrom('a', 'b', 'c', 'd'), { minLength: 1, maxLength: 4 }),
  mode: fc.constantFrom(...Object.values(lockModes)),
})

test('the runnable commands match the model after every step, and all commands eventually run', () => {
  fc.assert(
    fc.property(fc.array(command, { maxLength: 30 }), fc.infiniteStream(fc.nat()), (commands, choices) => {
      const order = new KeyOrder<TestTicket>()
      const open: TestTicket[] = []
      const running = new Set<TestTicket>()
      const free = (ticket: TestTicket): boolean =>
        open
          .slice(0, open.indexOf(ticket))
          .every(
            (other) =>
              (conflictsOf(other.mode) & (1 << ticket.mode)) === 0 ||
              !other.keys.some((key) => ticket.keys.includes(key)),
          )
      const finishOne = (): void => {
        const list = [...running]
        const ticket = list[(choices.next().value as number) % list.length] as TestTicket
        const ready: TestTicket[] = []
        order.leave(ticket, ready)
        running.delete(ticket)
        open.splice(open.indexOf(ticket), 1)
        for (const next of ready) running.add(next)
        expect(new Set(open.filter(free))).toEqual(running)
      }
      for (const { keys, mode } of commands) {
        const ticket = new TestTicket(keys, mode)
        open.push(ticket)
        for (const key of keys) order.enter(ticket, key.charCodeAt(0))
        expect(ticket.blockedOn === 0).toBe(free(ticket))
        if (ticket.blockedOn === 0) running.add(ticket)
        if ((choices.next().value as number) % 3 === 0) finishOne()
      }
      while (open.length > 0) finishOne()
      expect(order.size).toBe(0)
    }),
    { numRuns: runs(500) },
  )
})
