// A snapshot lives exactly as long as its reader, whatever happens to the holder process.

import { expect, test } from 'vitest'
import { holderOf, killHolder, nextHolder, openMembers } from './members.js'

test.each([undefined, 'socket'] as const)(
  'a stopped reader keeps its snapshot through two holders, and a dead one loses it (memory: %s)',
  async (memory) => {
    const { dir, members } = await openMembers(2, { shared: { lingerMs: 0, memory } })
    const [reader, writer] = members
    await writer.do('setAccounts', { from: 0, to: 20, value: 1 })
    await reader.do('startLoop')
    reader.child.kill('SIGSTOP')
    // Each holder sees the first change of some keys, and a later change of others.
    await writer.do('setAccounts', { from: 0, to: 8, value: 2 })
    for (const [from, to] of [
      [4, 14],
      [10, 20],
    ]) {
      await nextHolder(dir, await killHolder(dir))
      await writer.do('setAccounts', { from, to, value: holderOf(dir) })
    }
    reader.child.kill('SIGCONT')
    expect(await reader.do('finishLoop')).toEqual(new Array(19).fill(1))
    await expect.poll(() => writer.do('countSnapshots')).toBe(0)

    await reader.do('startLoop')
    expect(await writer.do('countSnapshots')).toBe(1)
    await reader.kill()
    await expect.poll(() => writer.do('countSnapshots')).toBe(0)
  },
)
