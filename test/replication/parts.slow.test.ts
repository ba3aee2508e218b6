// Unit tests for the replicator's components: formats, unsent keys, the position, host tracking and flow
// control.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { merge } from '../../dist/core/versions/merge.js'
import { conflictsOf, withPlace } from '../../dist/core/versions/mode.js'
import type { StoredObject } from '../../dist/core/versions/object.js'
import { encodeObject } from '../../dist/core/versions/object-codec.js'
import { clockTimestamp } from '../../dist/core/versions/timestamp.js'
import { encodeEntry, homeKeyOf, readEntry, versionsOf } from '../../dist/replication/entry.js'
import { Hosts, parseHeartbeat } from '../../dist/replication/hosts.js'
import { NamedKeys } from '../../dist/replication/named-keys.js'
import { WallWindow } from '../../dist/replication/progress.js'
import { Proofs } from '../../dist/replication/proofs.js'
import {
  type HostRecord,
  homeText,
  hostText,
  parseHomeText,
  parseHostText,
} from '../../dist/replication/record.js'
import { withoutPurged } from '../../dist/replication/resynchronization.js'
import { type UnsentKey, UnsentKeys, unsentKeysMax } from '../../dist/replication/unsent-keys.js'
import { WatchPosition } from '../../dist/replication/watch-position.js'
import { anyObject, clockOf, made } from '../core/versions/arbitrary.js'
import type { Copies } from './copies.js'
import type { Host } from './host.js'
import { put, Scenario } from './scripted-scenario.js'

const codeOf = (run: () => unknown) => {
  try {
    run()
    return 'no error'
  } catch (error) {
    return (error as { code?: string }).code
  }
}

describe('an entry', () => {
  const binary = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes).toString('latin1'))

  it('is encoded identically on all hosts, regardless of their seeds and placement', () => {
    fc.assert(
      fc.property(
        anyObject,
        binary,
        fc.boolean(),
        fc.integer({ min: 1, max: 16 }),
        (object, name, volatile, copies) => {
          const key = `carts\0${name}`
          const here = withPlace(object, volatile, copies)
          // Like an object from a store, it was encoded with this host's checksum seed.
          encodeObject(here, 12345)
          const bytes = encodeEntry(key, here)
          expect(Buffer.compare(bytes, encodeEntry(key, withPlace(object, false, 3)))).toBe(0)
          const entry = readEntry(bytes)
          expect(entry?.key).toBe(key)
          expect(entry?.object.encoded).toBeUndefined()
          expect(versionsOf(entry?.object as StoredObject)).toBe(versionsOf(object))
          expect(conflictsOf(entry?.object as StoredObject)).toBe(conflictsOf(object))
        },
      ),
    )
  })

  it('is refused when a byte is corrupt, missing or added', () => {
    const bytes = encodeEntry('carts\0ann', { clock: clockOf([1, 1]), siblings: [made(1, 1)] })
    for (let at = 0; at < bytes.length; at++) {
      const damaged = Uint8Array.from(bytes)
      damaged[at] = (damaged[at] as number) ^ 16
      expect(readEntry(damaged), `byte ${at}`).toBeUndefined()
      expect(readEntry(bytes.subarray(0, at))).toBeUndefined()
    }
    expect(readEntry(Buffer.concat([bytes, Buffer.from([0])]))).toBeUndefined()
  })

  it('has a 22-character name that every engine accepts', () => {
    expect(homeKeyOf('carts\0ann')).toMatch(/^[\w-]{22}$/)
    expect(homeKeyOf('carts\0ann')).not.toBe(homeKeyOf('carts\0anna'))
  })

  it('is compared by its versions, not by its clock', () => {
    const one: StoredObject = { clock: clockOf([1, 1]), siblings: [made(1, 1)] }
    const other = { clock: clockOf([1, 1], [2, 5]), siblings: [made(1, 1)] }
    expect(versionsOf(one)).toBe(versionsOf(other))
    for (const change of [{ stamp: 99 }, { expires: 5 }, { deleted: true }, { value: Buffer.from('else') }])
      expect(versionsOf({ ...one, siblings: [{ ...made(1, 1), ...change }] })).not.toBe(versionsOf(one))
  })
})

describe('records', () => {
  const record: HostRecord = {
    ...{
      set: 'a-set',
      secret: [1, 2 ** 32 - 1],
      position: 7,
      through: 8,
      beat: 9,
      beatAt: 10.5,
      savedAt: 11,
    },
    ...{ directory: 'here', comparedAt: 12, hosts: [{ host: 'web-1', position: 3, at: 4 }] },
    proofs: [{ at: 13.5, through: 14 }],
  }

  it('round-trip', () => {
    expect(parseHostText(hostText(record))).toEqual(record)
    expect(parseHostText(hostText({ ...record, renewSince: 5 }))).toEqual({ ...record, renewSince: 5 })
    expect(parseHomeText(homeText(record))).toEqual({ set: record.set, secret: record.secret })
  })

  it('are refused when a digit is wrong', () => {
    const text = hostText(record)
    for (let at = 0; at < text.length; at++) {
      if (!/\d/.test(text[at] as string)) continue
      const damaged = `${text.slice(0, at)}${(Number(text[at]) + 1) % 10}${text.slice(at + 1)}`
      expect(
        codeOf(() => parseHostText(damaged)),
        damaged,
      ).toBe('data-dir-invalid')
    }
  })

  it.each([
    '',
    'null',
    '{}',
    '[1]',
    '{"format":1}',
    '{"format":2,"parts":1}',
    '{"format":1,"parts":1,"set":"","secret":[1,2]}',
  ])('are refused if they read %s', (text) => {
    expect(codeOf(() => parseHomeText(text))).toBe('home-invalid')
    expect(codeOf(() => parseHostText(text))).toBe('data-dir-invalid')
  })

  it('report when they need a later version', () => {
    expect(() => parseHomeText('{"format":2,"parts":1}')).toThrow('use a later version')
    expect(() => parseHostText('{"format":2}')).toThrow('a later version of ringspun')
  })
})

describe('unsent keys', () => {
  const begin = () => {
    const full: number[] = []
    const owed = new UnsentKeys(
      () => {},
      (stamp) => full.push(stamp),
    )
    return { owed, full }
  }

  it('are taken when due, earliest first, with one upload per key at a time', () => {
    const { owed } = begin()
    owed.markUnsent('b', 0, { stamp: 5, due: 20 })
    owed.markUnsent('a', 0, { stamp: 6, due: 10 })
    expect(owed.take(5)).toBeUndefined()
    const first = owed.take(30) as UnsentKey
    expect(first.key).toBe('a')
    owed.markUnsent('a', 1, { stamp: 9, due: 0 })
    const second = owed.take(30) as UnsentKey
    expect(second.key).toBe('b')
    expect(owed.take(30)).toBeUndefined()
    owed.uploaded(first, 0)
    expect(owed.take(30)?.key).toBe('a')
    owed.uploaded(second, 0)
    expect(owed.size).toBe(1)
  })

  it('keep the lowest timestamp until its write is uploaded', () => {
    const { owed } = begin()
    owed.markUnsent('a', 0, { stamp: 5, due: 0 })
    const debt = owed.take(0) as UnsentKey
    owed.markUnsent('a', 50_000, { stamp: 3, due: 0 })
    expect(owed.leastTimestamp).toBe(3)
    owed.failed(debt, 10)
    expect(owed.leastTimestamp).toBe(3)
    expect(owed.take(5)).toBeUndefined()
    const again = owed.take(10) as UnsentKey
    owed.markUnsent('a', 90_000, { stamp: 8, due: 0 })
    owed.uploaded(again, 0)
    expect(owed.leastTimestamp).toBe(8)
    expect(owed.since).toBe(90_000)
    owed.uploaded(owed.take(10) as UnsentKey, 0)
    expect([owed.leastTimestamp, owed.size, owed.since]).toEqual([Number.POSITIVE_INFINITY, 0, undefined])
  })

  it('notify a waiter once everything written before its call is uploaded', () => {
    const { owed } = begin()
    const told: string[] = []
    const waiter = (name: string) => ({
      resolve: () => told.push(name),
      reject: () => told.push(`no ${name}`),
    })
    owed.markUnsent('a', 0, { stamp: 1, due: 100 })
    owed.markUnsent('a', 0, { stamp: 1, due: 0, waiter: waiter('first') })
    const debt = owed.take(0) as UnsentKey
    owed.markUnsent('a', 0, { stamp: 1, due: 0, waiter: waiter('second') })
    owed.uploaded(debt, 1_000)
    expect(told).toEqual(['first'])
    // A key with a waiter is due at once, and does not wait for further writes.
    owed.failed(owed.take(0) as UnsentKey, 7)
    owed.abandon(new Error('closed'))
    expect(told).toEqual(['first', 'no second'])
  })

  it('have a limit, beyond which only the timestamp is recorded', () => {
    const { owed, full } = begin()
    for (let at = 0; at < unsentKeysMax; at++) owed.markUnsent(`key ${at}`, 0, { stamp: at, due: 0 })
    owed.markUnsent('one more', 0, { stamp: 77, due: 0 })
    owed.markUnsent('key 1', 0, { stamp: 1, due: 0 })
    expect([owed.size, full]).toEqual([unsentKeysMax, [77]])
  })
})

describe('the position', () => {
  it('advances over contiguous merged entries, after a delay', () => {
    const position = new WatchPosition(5)
    const merged = [6, 9, 12].map((revision) => position.begin(revision))
    merged[2]?.()
    merged[0]?.()
    position.settle(0)
    position.settle(9_999)
    expect(position.settled).toBe(5)
    merged[1]?.()
    position.settle(10_000)
    expect(position.settled).toBe(6)
    position.settle(19_999)
    expect(position.settled).toBe(6)
    position.settle(20_000)
    expect(position.settled).toBe(12)
  })

  it('does not move backward when earlier entries are redelivered', () => {
    const position = new WatchPosition(5)
    position.begin(3)()
    position.settle(0)
    position.settle(10_000)
    expect(position.settled).toBe(5)
  })
})

describe('the timestamps of writes in flight', () => {
  it('are bounded by the lowest recent clock reading, whichever way the clock jumps', () => {
    const walls = new WallWindow(3_000, 1_000, 50_000)
    const millis = () => walls.least / 2048
    for (const wall of [51_000, 52_000, 9_000_000]) walls.note(wall)
    expect(millis()).toBe(50_000)
    for (const wall of [9_001_000, 9_002_000, 9_003_000, 9_004_000]) walls.note(wall)
    expect(millis()).toBe(9_000_000)
    walls.note(60_000)
    expect(millis()).toBe(60_000)
  })
})

describe('tombstones', () => {
  const forgetAfterMs = 1_000

  it('are kept until the home has held them for forgetAfterMs, for any sequence of heartbeats', () => {
    const beats = fc.array(fc.record({ ms: fc.integer({ min: 1, max: 400 }), behindMs: fc.nat(5_000) }))
    fc.assert(
      fc.property(beats, (all) => {
        let proofs = new Proofs(forgetAfterMs, [])
        let at = 10_000
        const told = all.map(({ ms, behindMs }) => {
          at += ms
          const through = clockTimestamp(at - behindMs)
          proofs.add(at, through)
          return { at, through }
        })
        const isOver = (each: number) => (told[each + 1]?.at ?? at) <= at - forgetAfterMs
        const needed = told.filter((_, each) => !isOver(each)).map(({ through }) => through)
        expect(proofs.keepFrom).toBeLessThanOrEqual(Math.min(clockTimestamp(at - forgetAfterMs), ...needed))
        // The host's next incarnation keeps the same tombstones.
        proofs = new Proofs(forgetAfterMs, proofs.list)
        proofs.add(at, clockTimestamp(at))
        expect(proofs.keepFrom).toBeLessThanOrEqual(Math.min(clockTimestamp(at - forgetAfterMs), ...needed))
      }),
    )
  })

  it('are released soon after forgetAfterMs, even if a clock was once a year ahead', () => {
    const proofs = new Proofs(forgetAfterMs, [])
    proofs.add(365 * 86_400_000, 0)
    for (let at = 10_000; at <= 11_200; at += 50) proofs.add(at, clockTimestamp(at))
    expect(proofs.keepFrom).toBe(clockTimestamp(10_150))
    expect(proofs.list.length).toBeLessThan(11)
  })
})

describe('hosts', () => {
  it('purge only entries that all have received, ignoring hosts that are offline too long', () => {
    const hosts = new Hosts([{ host: 'old', position: 3, at: 100 }])
    hosts.recordHeartbeat('one', 50, 60, 1_000)
    hosts.recordHeartbeat('two', 40, 61, 1_000)
    expect(hosts.receivedByAll(1_000, 10_000)).toBe(3)
    expect(hosts.receivedByAll(10_200, 10_000)).toBe(40)
    expect(hosts.list(10_200, 10_000).map(({ host }) => host)).toEqual(['one', 'two'])
    expect(new Hosts([]).receivedByAll(0, 1)).toBe(0)
  })

  it('lose their recorded positions when the home is rolled back', () => {
    const hosts = new Hosts([])
    hosts.recordHeartbeat('one', 50, 60, 1_000)
    hosts.resetPositions()
    expect(hosts.receivedByAll(1_000, 10_000)).toBe(0)
    // This host has not noticed the rollback yet.
    hosts.recordHeartbeat('one', 50, 20, 1_000)
    expect(hosts.receivedByAll(1_000, 10_000)).toBe(0)
    hosts.recordHeartbeat('one', 21, 22, 1_000)
    expect(hosts.receivedByAll(1_000, 10_000)).toBe(21)
  })

  it('divide the keys so that each is assigned to exactly one host', () => {
    const hosts = new Hosts([])
    const names = ['one', 'two', 'three']
    for (const name of names) hosts.recordHeartbeat(name, 1, 2, 1_000)
    const counts = names.map(() => 0)
    for (let at = 0; at < 300; at++) {
      const key = homeKeyOf(`b\0${at}`)
      const tasked = names.map((name) => hosts.shareOf(name, 1_000)(key))
      expect(tasked.filter(Boolean)).toHaveLength(1)
      counts[tasked.indexOf(true)]++
    }
    expect(Math.min(...counts)).toBeGreaterThan(50)
  })

  it.each(['', '[]', 'null', '{"directory":1}'])('ignore a heartbeat that reads %s', (text) => {
    expect(parseHeartbeat(text)).toBeUndefined()
  })
})

it('NamedKeys contains exactly the keys that were added', () => {
  const named = new NamedKeys()
  const keys = Array.from({ length: 20_000 }, (_, at) => homeKeyOf(`b\0${at}`))
  for (const key of keys.slice(0, 10_000)) named.add(key)
  for (const key of keys.slice(0, 100)) named.add(key)
  expect(keys.filter((key) => named.has(key))).toEqual(keys.slice(0, 10_000))
})

describe('a host that resyncs from scratch', () => {
  const dot = () => ({ actor: 900, counter: 1 })
  const objectOf = (...siblings: ReturnType<typeof made>[]): StoredObject => ({
    clock: clockOf(...siblings.map((each) => [each.dot.actor, each.dot.counter] as const)),
    siblings,
  })
  const [old, fresh, there] = [
    made(1, 1, { stamp: 10 }),
    made(2, 1, { stamp: 30 }),
    made(3, 1, { stamp: 15 }),
  ]
  const since = 20

  it.each([
    ['keeps a value that may still be pending', objectOf(fresh), undefined, 'fresh'],
    ['keeps a value that the home has', objectOf(there), objectOf(there), 'there'],
    ['drops an old value that the home does not have', objectOf(old), undefined, ''],
    ['drops an old sibling of a pending value', objectOf(old, fresh), undefined, 'fresh'],
    ['drops an old sibling of a value that the home has', objectOf(old, there), objectOf(there), 'there'],
    ['keeps a value that the entry in the home has not seen', objectOf(old), objectOf(there), 'old'],
  ])('%s', (_name, held, came, expected) => {
    const rest = withoutPurged(held, came, since, dot)
    const result = rest === undefined ? held : merge(held, rest, conflictsOf(rest, held))
    const names = new Map([
      [1, 'old'],
      [2, 'fresh'],
      [3, 'there'],
    ])
    const left = result.siblings.filter(({ deleted }) => !deleted).map((each) => names.get(each.dot.actor))
    expect(left.join(' ')).toBe(expected)
  })

  it('deletes with a timestamp that loses to every later write', () => {
    const rest = withoutPurged(objectOf(old), undefined, since, dot)
    expect(rest?.siblings).toMatchObject([{ deleted: true, stamp: 11, dot: dot() }])
    expect(withoutPurged(rest as StoredObject, undefined, since, dot)).toBeUndefined()
  })
})

describe('flow control', () => {
  it('does not abandon a watch that has a long backlog before the next heartbeat', async () => {
    const scene = new Scenario()
    const one = await scene.beginWith('one', (home) => {
      const watch = home.watch.bind(home)
      home.watch = (after, tell) =>
        watch(after, async (news) => {
          await tell(news)
          if (news.type === 'entry') await new Promise<void>((resolve) => scene.time.after(20, resolve))
        })
    })
    const watches = scene.calls.get('watch')
    for (let count = 0; count < 500; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(9_000)
    expect(one.replicator?.status().behindMs).toBeGreaterThan(6_000)
    await scene.time.pass(6_000)
    expect(one.replicator?.status()).toMatchObject({ behindMs: 0, lastError: undefined })
    expect(scene.calls.get('watch')).toBe(watches)
  })

  it('applies backpressure to the watch, even right after a heartbeat', async () => {
    const scene = new Scenario()
    const isHeld: boolean[] = []
    const two = await scene.beginWith('two', (home) => {
      const watch = home.watch.bind(home)
      home.watch = (after, tell) =>
        watch(after, (news) => {
          const room = tell(news)
          if (news.type === 'beat') isHeld.push(room !== undefined)
        })
    })
    expect(isHeld.at(-1)).toBe(false)
    ;(two.copies as Copies).merge = () => new Promise(() => {})
    const [one] = (await scene.begin('one')) as [Host]
    for (let count = 0; count < 300; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(3_000)
    expect(isHeld.at(-1)).toBe(true)
  })

  it('limits the bytes in flight to and from the home', async () => {
    const scene = new Scenario()
    const most = { sent: 0, merged: 0 }
    const counted = async <A>(kind: keyof typeof most, open: Set<object>, work: Promise<A>): Promise<A> => {
      open.add(work)
      most[kind] = Math.max(most[kind], open.size)
      return work.finally(() => open.delete(work))
    }
    const [sent, merged] = [new Set<object>(), new Set<object>()]
    const one = await scene.beginWith('one', (home) => {
      const putTo = home.put.bind(home)
      home.put = (...all) => counted('sent', sent, putTo(...all))
    })
    const [two] = (await scene.begin('two')) as [Host]
    const copies = two.copies as Copies
    const merge = copies.merge.bind(copies)
    copies.merge = (...all) => counted('merged', merged, merge(...all))
    const value = 'x'.repeat(500_000)
    for (let count = 0; count < 40; count++) put(one, `carts\0${count}`, value)
    await scene.time.pass(5_000)
    expect(scene.home.stored.entries).toHaveLength(40)
    expect(two.copies?.memory.size).toBe(40)
    // For some puts, the watch has already delivered the entry while the response is still in flight.
    expect(most.sent).toBeLessThanOrEqual(8)
    expect(most.merged).toBeLessThanOrEqual(9)
  })
})
