// Kills application and holder processes at random times. No acknowledged write is lost, and requests
// continue.
//
// Set RINGSPUN_MEMBER_KILLS=200 for the long run.

import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import type { ClusterStatus } from '../../dist/index.js'
import { until } from '../runtime/threads/cluster-helpers.js'
import {
  holderOf,
  isRunning,
  killHolder,
  Member,
  nextHolder,
  openMembers,
  options,
  sharedDirectory,
} from './members.js'

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const isLongRun = process.env['RINGSPUN_MEMBER_KILLS'] !== undefined
const kills = Number(process.env['RINGSPUN_MEMBER_KILLS'] ?? 12)

test('four processes put 1,200 keys each while the holder is killed five times', {
  timeout: 300_000,
}, async () => {
  const { dir, members } = await openMembers(4)
  const count = 1_200
  const holders = 5
  let written = 0
  const [one] = members as [Member]
  one.onMessage = (message) => {
    written = (message as { written: number }).written
  }
  const begun = performance.now()
  const writes = members.map((member, i) =>
    member.do('write', { name: `w${i}`, count, options: { dw: 1, timeout: 120_000 } }),
  )
  // Let each holder acknowledge many puts before it is killed. Otherwise, two pauses could merge into one.
  for (let holder = 1; holder <= holders; holder++) {
    await until('it has written more', () => written >= (holder * count) / (holders + 1), 120_000)
    // If this process has stalled, the writer may already be past the next threshold.
    await nextHolder(dir, await killHolder(dir))
  }
  const seen = (await Promise.all(writes)) as {
    readonly longestMs: number
    readonly failures: Record<string, number>
  }[]
  const took = performance.now() - begun
  const found = await Promise.all(seen.map((_, i) => members[i]?.do('keys', { name: `w${i}` })))
  for (const [i, keys] of found.entries()) {
    const wanted = Array.from({ length: count }, (_, key) => `w${i}.${key}`).sort()
    expect(keys, `keys of process ${i}`).toEqual(wanted)
  }
  const longest = Math.max(...seen.map(({ longestMs }) => longestMs))
  if (isLongRun)
    process.stdout.write(
      `${Math.round(took)} ms, longest pause ${Math.round(longest)} ms, ${JSON.stringify(seen)}\n`,
    )
})

test(`${kills} processes are killed while they write, and nothing is lost and no node restarts`, {
  timeout: 600_000,
}, async () => {
  const { dir, members } = await openMembers(1, { shared: { lingerMs: 5_000 } })
  const [witness] = members as [Member]
  const random = seededRandom(5)
  const written = new Map<string, number[]>()
  const killOne = async (name: string) => {
    const member = await Member.start()
    await member.do('open', { options: { ...options, dir, shared: true } })
    const numbers: number[] = []
    written.set(name, numbers)
    member.onMessage = (message) => numbers.push((message as { written: number }).written)
    void member.say('writeForEver', { name })
    await until('it writes', () => numbers.length > 0)
    await pause(randomBelow(random, 60))
    await member.kill()
  }
  for (let i = 0; i < kills; i += 4) {
    await Promise.all([0, 1, 2, 3].map((place) => killOne(`m${i + place}`)))
  }
  const keys = new Set((await witness.do('keys', { name: 'default' })) as string[])
  const lost = [...written].flatMap(([name, numbers]) =>
    numbers.map((number) => `${name}.${number}`).filter((key) => !keys.has(key)),
  )
  expect(lost).toEqual([])
  expect(written.size).toBeGreaterThanOrEqual(kills)
  const nodes = async () => ((await witness.do('status')) as ClusterStatus).nodes
  await expect.poll(async () => (await nodes()).map(({ state }) => state)).toEqual(['up', 'up', 'up'])
  expect((await nodes()).map(({ generation }) => generation)).toEqual([1, 1, 1])
})

test('all processes open the cluster even if its holder is killed during startup', {
  timeout: 120_000,
}, async () => {
  const dir = sharedDirectory()
  const random = seededRandom(11)
  const members = await Promise.all(Array.from({ length: 8 }, () => Member.start()))
  for (let round = 0; round < 4; round++) {
    const before = holderOf(dir)
    const opened = Promise.all(
      members.map((member) => member.do('open', { options: { ...options, dir, shared: { lingerMs: 0 } } })),
    )
    const killed = await nextHolder(dir, before)
    await pause(randomBelow(random, 300))
    if (isRunning(killed)) process.kill(killed, 'SIGKILL')
    await opened
    const name = `round ${round}`
    // A process that attached just before the kill may send its put to the dead holder.
    await Promise.all(members.map((member, i) => member.do('putAgain', { key: `${name}.${i}`, value: i })))
    expect(await members[round]?.do('count', { name: 'default' })).toBe(8 * (round + 1))
    const last = holderOf(dir)
    await Promise.all(members.map((member) => member.do('detach')))
    await until('the holder has ended', () => !isRunning(last))
  }
})

test('no process waits forever for a holder that was stopped with SIGSTOP', {
  timeout: 120_000,
}, async () => {
  const { dir, members } = await openMembers(2, { shared: { lingerMs: 0, memory: 'socket' } })
  const [one, two] = members as [Member, Member]
  const pid = holderOf(dir)
  process.kill(pid, 'SIGSTOP')
  const late = await Member.start()
  const open = { options: { ...options, dir, shared: true } }
  const set = one.say('setBucket', { name: 'carts', properties: { r: 1 } })
  // The value is larger than the socket's buffer.
  const put = one.say('put', { key: 'k', value: 'x'.repeat(1_000_000), options: { timeout: 500 } })
  expect(await late.say('open', open)).toMatchObject({
    code: 'holder-silent',
    text: expect.stringContaining(`${pid}`),
  })
  expect(await put).toMatchObject({ code: 'deadline' })
  await one.do('detach')
  expect(await set).toMatchObject({ code: 'coordinator-lost' })
  process.kill(pid, 'SIGCONT')
  await late.do('open', open)
  await late.do('put', { key: 'k', value: 'v' })
  expect(await two.do('get', { key: 'k' })).toEqual(['v'])
})
