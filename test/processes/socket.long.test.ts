// Tests processes that share a cluster over the socket (`memory: 'socket'`), alongside one that maps its
// memory.

import { expect, test } from 'vitest'
import { killHolder, type Member, openMembers, options } from './members.js'

async function openMixed() {
  const { dir, members } = await openMembers(3, { shared: { lingerMs: 0, memory: 'socket' } })
  const { members: others } = await openMembers(1, { dir })
  return { dir, members: [...members, ...others] as [Member, Member, Member, Member] }
}

test('socket and shared-memory processes see the same writes, clears and loads', async () => {
  const { members } = await openMixed()
  const [first, , , mapped] = members
  await first.do('put', { key: 'ann', value: 1 })
  for (const member of members) expect(await member.do('get', { key: 'ann' })).toEqual([1])
  expect(await first.do('getSync', { key: 'ann' })).toBe('not in memory')
  expect(await mapped.do('getFromMemory', { key: 'ann' })).toEqual([1])
  for (const member of [first, mapped]) {
    await member.do('clear')
    for (const reader of members) expect(await reader.do('get', { key: 'ann' })).toEqual([])
    await first.do('put', { key: 'ann', value: 2 })
  }
  const loaded = await Promise.all(members.map((member) => member.do('load', { key: 'page', calls: 50 })))
  const answers = loaded as { readonly loads: number; readonly values: readonly string[] }[]
  expect(answers.reduce((sum, { loads }) => sum + loads, 0)).toBe(1)
  expect(new Set(answers.flatMap(({ values }) => values)).size).toBe(1)
  expect(await first.do('options')).toMatchObject({ nodes: options.nodes, routing: 'server' })
})

test('socket and shared-memory processes continue with the next holder, and lose nothing', async () => {
  const { dir, members } = await openMixed()
  const count = 100
  const writing = members.map((member, index) =>
    member.do('write', { name: `bucket-${index}`, count, options: { dw: 1, timeout: 60_000 } }),
  )
  await killHolder(dir)
  await Promise.all(writing)
  for (const [index] of members.entries())
    expect(await members[0].do('count', { name: `bucket-${index}` })).toBe(count)
})
