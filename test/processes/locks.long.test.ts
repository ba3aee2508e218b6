// Processes that take turns on one lock keep doing so when the holder process is replaced.

import { expect, test } from 'vitest'
import { killHolder, openMembers } from './members.js'

test.each([undefined, 'socket'] as const)(
  'no lock is left behind at a handover or by a killed holder (memory: %s)',
  async (memory) => {
    const { dir, members } = await openMembers(3, { shared: { lingerMs: 0, ...(memory && { memory }) } })
    const tokens: number[] = []
    for (const signal of ['SIGINT', 'SIGKILL', 'SIGINT'] as const) {
      let isReplaced = false
      const turns = members.map(async (member) => {
        for (let after = 0; after < 3; after += Number(isReplaced))
          tokens.push(Number(await member.do('lock')))
      })
      const before = tokens.length
      await expect.poll(() => tokens.length, { timeout: 60_000 }).toBeGreaterThan(before + 5)
      await killHolder(dir, signal)
      isReplaced = true
      await Promise.all(turns)
    }
    expect(new Set(tokens).size).toBe(tokens.length)
  },
  300_000,
)
