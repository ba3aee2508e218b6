// Tests the cluster interface that the replicator uses, on real threads. Two clusters act as two hosts, and
// the test itself copies objects between them.

import { describe, expect, test, vi } from 'vitest'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import type { BucketOptions, ClusterOptions } from '../../../dist/index.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { ClusterCopies } from '../../../dist/owner/home/local-copies.js'
import { all, openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { expectRefused } from '../helpers.js'

interface Host {
  readonly cluster: LocalCluster
  readonly copies: ClusterCopies
}

/** Long enough for a batch on a busy machine. */
const patient = { timeout: 60_000 }

const isHomed = (bucket: string) => bucket.startsWith('homed')

async function openHost(options: ClusterOptions = {}): Promise<Host> {
  const cluster = await openCluster(options)
  return { cluster, copies: new ClusterCopies(cluster, isHomed) }
}

function open<T>({ cluster, copies }: Host, name: string, options: BucketOptions<T> = {}) {
  const bucket = cluster.bucket<T>(name, options)
  copies.bucketChanged(name)
  return bucket
}

/** Copies a key from one host to another, as the home would. */
async function carry(from: Host, to: Host, key: string): Promise<StoredObject> {
  return to.copies.merge(key, (await from.copies.read(key)) as StoredObject)
}

const textsOf = ({ siblings }: StoredObject) =>
  siblings.map(({ value }) => Buffer.from(value).toString()).sort()

describe('two hosts', () => {
  test('report their writes, and converge after copying a key both ways', async () => {
    const [a, b] = await Promise.all([openHost({ dir: temporary() }), openHost()])
    const written: string[] = []
    let missed = 0
    const following = a.copies.follow(
      (key, stamp) => written.push(`${key.replace('\0', ' ')} ${stamp > 1e15}`),
      (until) => until?.then(() => missed++),
    )
    // A bucket that gets its home later is watched from then on.
    const carts = open<string>(a, 'homed')
    await until('the nodes tell of its writes', () => missed === 1)
    open(a, 'alone')
    await carts.put('ann', 'tea')
    await a.cluster.bucket('alone').put('ann', 1)
    await carts.put('bob', 'tea')
    await carts.delete('bob')
    await until('a delete is told', () => written.filter((each) => each === 'homed bob true').length >= 2)
    expect(new Set(written)).toEqual(new Set(['homed ann true', 'homed bob true']))

    const others = open<string>(b, 'homed')
    await others.put('ann', 'jam')
    const merged = await carry(a, b, 'homed\0ann')
    expect(textsOf(merged)).toEqual(textsOf((await b.copies.read('homed\0ann')) as StoredObject))
    const both = await others.get('ann')
    expect([...both.values].sort()).toEqual(['jam', 'tea'])
    await others.put('ann', 'tea, jam', { context: both.context })
    await carry(b, a, 'homed\0ann')
    expect((await carts.get('ann')).values).toEqual(['tea, jam'])
    await until(
      'what came is told too',
      () => written.filter((each) => each.startsWith('homed ann')).length >= 2,
    )
    following.close()
    const { length } = written
    const keys: string[] = []
    const next = a.copies.follow(
      (key) => keys.push(key),
      (until) => until?.then(() => missed++),
    )
    await until('the next one has begun', () => missed === 2)
    await carts.put('cid', 'more')
    await until('it is told', () => keys.includes('homed\0cid'))
    next.close()
    expect(written).toHaveLength(length)
  })

  test('write nothing when they receive an object that they already have', async () => {
    const host = await openHost({ dir: temporary() })
    await open(host, 'homed').put('k', 1)
    await open(host, 'homed-latest', { conflicts: 'last-write-wins' }).delete('k')
    const requests = vi.spyOn(host.cluster.core.current.requests, 'sendFor')
    for (const key of ['homed\0k', 'homed-latest\0k']) {
      const object = (await host.copies.read(key)) as StoredObject
      // Until all replicas have it.
      do {
        requests.mockClear()
        expect(await host.copies.merge(key, object)).toEqual(object)
      } while (requests.mock.calls.length > 0)
    }
  })

  test('keep tombstones and expired values, and return them from read and walk', async () => {
    const host = await openHost({ dir: temporary() })
    const bucket = open<number>(host, 'homed', { conflicts: 'last-write-wins' })
    const plain = open<number>(host, 'plain')
    const early = Array.from({ length: 200 }, (_, at) => [`early${at}`, at] as const)
    await bucket.putMany(early, patient)
    const { stamp } = (await bucket.put('first', 1)) as unknown as { stamp: number }
    const late = Array.from({ length: 100 }, (_, at) => `late${at}`)
    await bucket.putMany(
      late.map((key) => [key, 1] as const),
      patient,
    )
    await bucket.deleteMany(late.slice(0, 30), patient)
    await bucket.put('ÿ short', 1, { ttl: 1 })
    await plain.put('other', 1)
    expect((await host.copies.read('homed\0late0'))?.siblings).toMatchObject([{ deleted: true }])
    const short = `homed\0${Buffer.from('ÿ short').toString('latin1')}`
    expect((await host.copies.read(short))?.siblings).toMatchObject([{ deleted: false }])
    expect(await host.copies.read('homed\0none')).toBeUndefined()
    expect(await host.copies.read('unknown\0none')).toBeUndefined()

    const walk = async (since: number) => new Set(await all(host.copies.walk(since)))
    const wanted = new Set(['homed\0first', short, ...late.map((key) => `homed\0${key}`)])
    expect(await walk(stamp)).toEqual(wanted)
    // The walk skips a node that dies while it runs.
    const walking = walk(0)
    host.cluster.faults.kill(2)
    const whole = await walking
    expect(whole.size).toBe(early.length + wanted.size)
  })

  test('reap a tombstone only after it has reached the home', async () => {
    const host = await openHost({ dir: temporary(), reapAfterMs: 2_000 })
    const [homed, plain] = [open<number>(host, 'homed'), open<number>(host, 'plain')]
    for (const bucket of [homed, plain]) {
      await bucket.put('k', 1)
      await bucket.delete('k')
    }
    const objects = () => host.cluster.status().nodes.reduce((sum, node) => sum + node.objects, 0)
    await until('the tombstone of the other bucket is forgotten', () => objects() === 3, 60_000)
    expect((await host.copies.read('homed\0k'))?.siblings).toMatchObject([{ deleted: true }])
    host.copies.keepFrom(Number.MAX_SAFE_INTEGER)
    await until('that of the homed bucket as well', () => objects() === 0, 60_000)
  }, 130_000)
})

describe('an incoming object', () => {
  test('sets the conflict mode of a bucket that is new on this host', async () => {
    const [a, b] = await Promise.all([openHost(), openHost({ conflicts: 'last-write-wins' })])
    const carts = open<number>(a, 'homed')
    await Promise.all([carts.put('k', 1), carts.put('k', 2)])
    await carry(a, b, 'homed\0k')
    expect(b.cluster.bucket('homed').properties.conflicts).toBe('siblings')
    expect((await b.cluster.bucket('homed').get('k')).values).toHaveLength(2)
  })

  test('keeps its siblings in a last-write-wins bucket, so that two hosts do not send it back and forth forever', async () => {
    const [a, b] = await Promise.all([openHost(), openHost()])
    const carts = open<number>(a, 'homed')
    await Promise.all([carts.put('k', 1), carts.put('k', 2)])
    const latest = open<number>(b, 'homed', { conflicts: 'last-write-wins' })
    expect((await carry(a, b, 'homed\0k')).siblings).toHaveLength(2)
    expect((await b.copies.read('homed\0k'))?.siblings).toHaveLength(2)
    expect((await latest.get('k')).values).toHaveLength(1)
  })

  test('is refused for caches and buckets without a home, and if it is a CRDT', async () => {
    const host = await openHost({ dir: temporary() })
    const bucket = open<number>(host, 'homed')
    await bucket.put('k', 1)
    const object = (await host.copies.read('homed\0k')) as StoredObject
    await host.cluster.bucket('stock', { exact: true }).put('k', 1)
    const [sibling] = object.siblings
    const typed = { ...object, siblings: [{ ...sibling, type: 1 }] } as StoredObject
    await expectRefused(() => host.copies.merge('stock\0k', object), 'option-invalid')
    expect(await host.copies.read('stock\0k')).toBeUndefined()
    await expectRefused(() => host.copies.merge('@cache:pages\0k', object), 'option-invalid')
    await expectRefused(() => host.copies.merge('homed\0k', typed), 'option-invalid')
    await expectRefused(() => host.copies.merge('no bucket\0k', object), 'bucket-invalid')
    await expectRefused(() => host.copies.merge('homed\0', object), 'key-empty')
    await host.cluster.close()
    await expectRefused(() => host.copies.merge('homed\0k', object), 'closed')
    await expectRefused(() => host.copies.read('homed\0k'), 'closed')
    await expectRefused(() => all(host.copies.walk(0)), 'closed')
  })
})
