// The simulated home passes the contract when it has no faults, and exhibits each fault that it is configured
// with.

import { describe, expect, it } from 'vitest'
import { noHomeFaults, SimulatedHome } from '../../build/simulation/home/simulated-home.js'
import { seededRandom } from '../../dist/base/random.js'
import { describeHome } from './contract.js'
import { VirtualTime } from './virtual-time.js'

describeHome('the simulated home', () => {
  const home = new SimulatedHome({
    clock: {
      now: () => performance.now(),
      wall: () => Date.now(),
      after: (ms, run) => {
        const timer = setTimeout(run, ms)
        return () => clearTimeout(timer)
      },
    },
    random: seededRandom(1),
  })
  return { connect: (host) => home.connect(host), end: () => {} }
})

describe('the simulated home with faults', () => {
  function begin(faults: Partial<typeof noHomeFaults> = {}) {
    const time = new VirtualTime()
    const clock = {
      now: () => time.now,
      wall: () => 1_000_000 + time.now,
      after: (ms: number, run: () => void) => time.after(ms, run),
    }
    const home = new SimulatedHome({ clock, random: seededRandom(2), faults: { ...noHomeFaults, ...faults } })
    const connection = home.connect('one')
    /** Returns the response or the error, or undefined if neither arrives within ten seconds. */
    const ask = async <T>(call: Promise<T>): Promise<T | Error | undefined> => {
      let answer: T | Error | undefined
      call.then(
        (value) => {
          answer = value
        },
        (error: Error) => {
          answer = error
        },
      )
      await time.pass(10_000)
      return answer
    }
    return { home, connection, ask, time }
  }
  const bytes = (text: string) => Buffer.from(text)

  it('accepts two puts for one revision', async () => {
    const { home } = begin({ twice: 1 })
    home.replace('key a', bytes('1'), 0)
    expect(home.replace('key a', bytes('2'), 1)).toBe(2)
    expect(home.replace('key a', bytes('3'), 1)).toBe(3)
  })

  it('returns a stale entry', async () => {
    const late = begin({ late: 1 })
    late.home.replace('key a', bytes('1'), 0)
    late.home.replace('key a', bytes('2'), 1)
    expect(await late.ask(late.connection.get('a'))).toMatchObject({ revision: 1 })
    expect(await late.ask(late.connection.get('a'))).toMatchObject({ revision: 2 })
  })

  it('loses the response to a stored put, refuses a put, and fails a put', async () => {
    const lost = begin({ lost: 1 })
    expect(await lost.ask(lost.connection.put('a', bytes('1'), 0))).toBeUndefined()
    expect(lost.home.stored.lastOf('key a')?.revision).toBe(1)
    const refused = begin({ refused: 1 })
    expect(await refused.ask(refused.connection.put('a', bytes('1'), 0))).toBe('changed')
    const failed = begin({ failed: 1 })
    await failed.ask(failed.connection.put('a', bytes('1'), 0))
    expect(failed.home.stored.revision).toBe(0)
  })

  it('is rolled back, and reuses its revisions', async () => {
    const { home, connection, ask } = begin()
    home.stored.join('text')
    home.replace('key a', bytes('1'), 0)
    home.replace('key a', bytes('2'), 2)
    home.replace('key b', bytes('1'), 0)
    home.rollBack(2, 5_000)
    const away = await ask(connection.get('b'))
    expect(away === undefined || away instanceof Error).toBe(true)
    expect(await ask(connection.get('a'))).toMatchObject({ revision: 2 })
    expect(await ask(connection.get('b'))).toBeUndefined()
    expect(home.replace('key b', bytes('2'), 0)).toBe(3)
    home.rollBack(0, 0)
    expect(await ask(connection.join('new text'))).toBe('new text')
  })

  it('can silence only its watches', async () => {
    const { home, connection, ask, time } = begin()
    const told: string[] = []
    await ask(connection.watch(0, (news) => void told.push(news.type)))
    home.silence(5_000, true)
    const put = connection.put('a', bytes('1'), 0)
    await time.pass(1_000)
    expect(await Promise.race([put, 'nothing'])).toBe(1)
    expect(told).toEqual([])
    await time.pass(5_000)
    expect(told).toEqual(['entry'])
  })
})
