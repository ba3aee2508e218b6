// Tests when the catalog's changes take effect, and which properties survive other cluster options.

import { describe, expect, test } from 'vitest'
import { BucketGenerations } from '../../../dist/client/catalog/bucket-generations.js'
import { locksBucket } from '../../../dist/client/catalog/internal-buckets.js'
import { upgrade } from '../../../dist/client/cluster/upgrade-steps.js'
import { createGenerations, Generations } from '../../../dist/runtime/shared/generations.js'
import { DiskQueue } from '../../../dist/storage/disk-steps.js'
import { recordsBucket } from '../../../dist/transactions/ports.js'
import { FakeDisk, nextTurn } from './helpers.js'

describe('a change', () => {
  test('takes effect and is announced only once it is stored', async () => {
    const disk = new FakeDisk()
    const announced: unknown[] = []
    const buckets = disk.open({}, { changed: (name) => void announced.push(disk.given.get(name)?.ttl) })
    buckets.set('b', { ttl: 1 })
    const changed = buckets.change('b', buckets.setSteps('b', { ttl: 2 }))
    expect(buckets.get('b').ttl).toBe(1)
    await changed
    expect([buckets.get('b').ttl, announced]).toEqual([2, [1, 2]])
  })

  test('has no effect if it cannot be stored, and neither has a drop', () => {
    const disk = new FakeDisk()
    const buckets = disk.open()
    const generations = new Generations(createGenerations())
    buckets.generations.share(generations)
    buckets.set('b', { ttl: 1 })
    disk.isFull = true
    expect(() => buckets.set('b', { ttl: 2 })).toThrow('the disk is full')
    expect(() => buckets.set('new', { ttl: 2 })).toThrow('the disk is full')
    expect(() => buckets.queue.runNow(buckets.drop('b'))).toThrow('the disk is full')
    expect([buckets.find('b')?.ttl, buckets.has('new'), generations.of('b')]).toEqual([1, false, 0])
  })
})

describe("a bucket's mode", () => {
  test.each([
    ['last-write-wins', 'siblings'],
    ['siblings', 'last-write-wins'],
  ] as const)('stays %s when the cluster is opened with the default %s', (first, later) => {
    const disk = new FakeDisk()
    const buckets = disk.open({ conflicts: first })
    buckets.get('b')
    buckets.queue.runNow(buckets.record('b'))
    const next = disk.open({ conflicts: later })
    expect([next.get('b').conflicts, next.get('new').conflicts]).toEqual([first, later])
  })

  test('is last-write-wins for a cache that is not in the file', () => {
    expect(new FakeDisk().open({ conflicts: 'siblings' }).get('@cache:c').conflicts).toBe('last-write-wins')
  })
})

describe('an internal bucket', () => {
  const careless = { ttl: 1_000, durability: 'memory', n: 1, r: 1, w: 1, dw: 0, clockEntries: 2 } as const

  test.each([locksBucket, recordsBucket, '@cache:c'])(
    '%s ignores the defaults of the application',
    (name) => {
      expect(new FakeDisk().open(careless, {}).get(name)).toEqual(new FakeDisk().open({}, {}).get(name))
    },
  )

  test.each([locksBucket, recordsBucket])(
    '%s is the same whether a reader or its feature opens it',
    (name) => {
      const read = new FakeDisk().open(careless, {}).get(name)
      expect(new FakeDisk().open(careless, {}).set(name, { exact: true })).toEqual(read)
      expect(read).toMatchObject({ exact: true, durability: 'disk', ttl: 0, n: 3 })
    },
  )
})

test('an n above the number of nodes is lowered to it, and quorums that overlapped still do', () => {
  for (let r = 1; r <= 5; r++) {
    for (let w = 6 - r; w <= 5; w++) {
      const disk = new FakeDisk()
      disk.given = new Map([
        ['wide', { n: 5, r, w, dw: w }],
        ['narrow', { n: 2, r: 1, w: 1 }],
      ])
      const buckets = disk.open()
      const upgraded = () => upgrade('catalog', { buckets, nodes: 3 })
      expect([upgraded(), upgraded()]).toEqual([true, false])
      const wide = buckets.get('wide')
      expect([wide.n, wide.r + wide.w > 3, wide.dw, buckets.get('narrow').n]).toEqual([3, true, wide.w, 2])
    }
  }
})

test('a clear is acknowledged only once the clients without shared memory will see it', async () => {
  const shared = new Generations(createGenerations())
  const events: string[] = []
  let confirm = () => {}
  const generations = new BucketGenerations({
    isInMemory: () => false,
    hasHome: () => false,
    run: (steps) => new DiskQueue().run(steps),
    *write() {},
    confirm() {
      events.push(`confirming generation ${shared.of('b')}`)
      return new Promise<void>((resolve) => {
        confirm = resolve
      })
    },
  })
  generations.share(shared)
  const cleared = generations.begin('b').then(() => events.push('acknowledged'))
  for (let turn = 0; turn < 3; turn++) await nextTurn()
  expect(events).toEqual(['confirming generation 1'])
  confirm()
  await cleared
})
