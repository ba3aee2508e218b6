// The transaction protocol in virtual time, while nodes, disks, the network and the clients themselves fail.

import { setImmediate as settle } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type Call, checkHistory } from '../../../build/simulation/transactions/history.js'
import { runTransactions } from '../../../build/simulation/transactions/run-transactions.js'
import { seeds } from '../../support/runs.js'

describe('transactions', () => {
  it('are strictly serializable, keep the total, and are whole in snapshots', async () => {
    let succeeded = 0
    for (const seed of seeds(1, 40)) {
      const { violations, outcomes } = await runTransactions(seed, { settle })
      expect(violations, `seed ${seed}`).toEqual([])
      succeeded += outcomes.ok
    }
    expect(succeeded).toBeGreaterThan(50)
  })

  it('run the same way for the same seed', async () => {
    const run = () => runTransactions(7, { settle, seconds: 20 })
    expect((await run()).digest).toBe((await run()).digest)
  })
})

describe('the serializability checker', () => {
  const call = (
    name: string,
    begunAt: number,
    reads: Record<string, string[]>,
    appends: string[] = [],
  ): Call => ({
    ...{ name, begunAt, endedAt: begunAt + 10, outcome: 'ok', appends },
    reads: new Map(Object.entries(reads)),
  })
  const checksOf = (calls: Call[], final: Record<string, string[]>) => {
    const checks: string[] = []
    checkHistory(calls, new Map(Object.entries(final)), (check) => checks.push(check))
    return checks
  }
  const writer = call('w', 0, { x: [], y: [] }, ['x', 'y'])
  const written = { x: ['w'], y: ['w'] }
  const cycle = ['the history is not serializable']

  it('accepts a concurrent read of the old values', () => {
    expect(checksOf([writer, call('r', 5, { x: [], y: [] })], written)).toEqual([])
  })

  it('rejects a stale read after the acknowledgement', () => {
    expect(checksOf([writer, call('r', 20, { x: [] })], written)).toEqual(cycle)
  })

  it('rejects a read of half a transaction', () => {
    expect(checksOf([writer, call('r', 5, { x: ['w'], y: [] })], written)).toEqual(cycle)
  })

  it('rejects write skew', () => {
    const calls = [call('a', 0, { x: [], y: [] }, ['x']), call('b', 0, { x: [], y: [] }, ['y'])]
    expect(checksOf(calls, { x: ['a'], y: ['b'] })).toEqual(cycle)
  })
})
