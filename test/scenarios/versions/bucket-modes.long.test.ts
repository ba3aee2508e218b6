// The first write to a bucket decides whether it keeps siblings. That mode persists whatever `conflicts`
// option the cluster is later opened with, even if the mode was never recorded.

import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, type ClusterOptions } from '../../../dist/index.js'
import { openCluster, quick, temporary } from '../../runtime/threads/cluster-helpers.js'

const last = { conflicts: 'last-write-wins' } as const

/** Puts twice without a context, and returns the number of values that a read then finds. */
async function valuesAfterTwoPuts(
  cluster: Pick<Cluster, 'bucket'>,
  name: string,
  key = 'k',
): Promise<number> {
  const bucket = cluster.bucket(name)
  await bucket.put(key, 'first')
  await bucket.put(key, 'second')
  return (await bucket.get(key)).values.length
}

/** Opens, uses and closes a cluster. Returns the warnings that it logged. */
async function life(options: ClusterOptions, use: (cluster: Cluster) => Promise<void>): Promise<string[]> {
  const said: string[] = []
  const log = (level: string, text: string) => (level === 'info' ? undefined : said.push(text))
  const cluster = await Cluster.open({ ...quick, ...options, log })
  await use(cluster).finally(() => cluster.close())
  // On a busy machine, any node may be reported as slow.
  return said.filter((text) => !/^node \d+ is slow: /.test(text))
}

test('two blind puts leave one value in a last-write-wins cluster, and two otherwise', async () => {
  const latest = await openCluster(last)
  expect(latest.options.conflicts).toBe('last-write-wins')
  expect(await valuesAfterTwoPuts(latest, 'users')).toBe(1)
  expect(latest.bucket('carts', { conflicts: 'siblings' }).properties.conflicts).toBe('siblings')
  expect(await valuesAfterTwoPuts(latest, 'carts')).toBe(2)
  const usual = await openCluster()
  expect(usual.options.conflicts).toBe('siblings')
  expect(await valuesAfterTwoPuts(usual, 'users')).toBe(2)
  // The default bucket is always last-write-wins, the only mode that Redis clients support.
  expect(await valuesAfterTwoPuts(await openCluster({ conflicts: 'siblings' }), 'default')).toBe(1)
  await expect(Cluster.open({ conflicts: 'newest' as 'siblings' })).rejects.toMatchObject({
    code: 'option-invalid',
  })
})

test('a bucket keeps its mode, recorded or not, when the default of the cluster changes', async () => {
  const dir = temporary()
  await life({ dir }, async (cluster) => {
    expect(await valuesAfterTwoPuts(cluster, 'plain')).toBe(2)
    cluster.bucket('latest', last)
    await cluster.bucket('latest').put('k', 'v')
    cluster.bucket('shaped', { r: 1 })
  })
  const recorded = JSON.parse(readFileSync(join(dir, 'buckets.json'), 'utf8'))
  expect([recorded.plain, recorded.shaped]).toEqual([
    { conflicts: 'siblings' },
    { conflicts: 'siblings', r: 1 },
  ])

  const said = await life({ dir, ...last }, async (cluster) => {
    expect(await valuesAfterTwoPuts(cluster, 'plain', 'other')).toBe(2)
    expect(await valuesAfterTwoPuts(cluster, 'shaped')).toBe(2)
    expect(await valuesAfterTwoPuts(cluster, 'latest')).toBe(1)
    expect(await valuesAfterTwoPuts(cluster, 'fresh')).toBe(1)
    cluster.bucket('fresh and shaped'.replaceAll(' ', '-'), { r: 1 })
  })
  expect(said).toEqual([
    expect.stringMatching(/these buckets keep their mode: .*plain/),
    expect.stringMatching(/shaped.* r\b/),
  ])
  expect(said[0]).toContain('shaped')
  expect(said[0]).not.toContain('latest')

  // Reopen with the original default. Buckets created in the previous run keep their mode, and so will those
  // created in this one.
  await life({ dir }, async (cluster) => {
    expect(await valuesAfterTwoPuts(cluster, 'fresh')).toBe(1)
    expect(cluster.bucket('fresh-and-shaped').properties).toMatchObject({ ...last, r: 1 })
    expect(await valuesAfterTwoPuts(cluster, 'later')).toBe(2)
  })
  const again = await life({ dir, ...last }, async (cluster) => {
    expect(await valuesAfterTwoPuts(cluster, 'later', 'other')).toBe(2)
    expect(await valuesAfterTwoPuts(cluster, 'plain', 'third')).toBe(2)
  })
  expect(again).toEqual([])
})

test('without buckets.json, the mode is recovered from the stored objects', async () => {
  const dir = temporary()
  await life({ dir }, async (cluster) => {
    const [latest, carts] = [cluster.bucket('latest', last), cluster.bucket('carts', { n: 1, r: 1, w: 1 })]
    for (let i = 0; i < 20; i++) await Promise.all([latest.put(`k${i}`, i), carts.put(`k${i}`, i)])
  })
  for (const lost of ['buckets.json', 'buckets.json.new']) rmSync(join(dir, lost))
  await life({ dir, ...last }, async (cluster) => {
    const modes = cluster.buckets().map(({ name, properties }) => [name, properties.conflicts])
    expect(Object.fromEntries(modes)).toEqual({ latest: 'last-write-wins', carts: 'siblings' })
  })
})

test('a change of mode is logged with the bucket and both modes', async () => {
  const said = await life({}, async (cluster) => {
    cluster.bucket('carts', { conflicts: 'siblings' })
    await cluster.bucket('users', last).put('k', 'v')
    cluster.bucket('users')
    cluster.bucket('users', { ...last, r: 1 })
    expect(await valuesAfterTwoPuts(cluster, 'visits')).toBe(2)
    cluster.bucket('visits', last)
    await cluster.setBucket('users', { conflicts: 'siblings' })
  })
  expect(said).toEqual([
    "bucket visits changes conflicts from 'siblings' to 'last-write-wins'; reads now return only a key's latest sibling, and its next write drops the older ones",
    "bucket users changes conflicts from 'last-write-wins' to 'siblings'; existing values are kept",
  ])
})

const inThread = `
  const { parentPort, workerData } = require('node:worker_threads')
  const { url, handle } = workerData
  import(url).then(async ({ Cluster }) => {
    const cluster = await Cluster.attach(handle)
    const bucket = cluster.bucket('of-a-thread')
    await bucket.put('k', 'first')
    await bucket.put('k', 'second')
    const { values } = await bucket.get('k')
    // This is answered after the opener's thread has received all earlier messages.
    const set = await cluster.setBucket('also', { r: 1 }).then(() => 'ok', ({ code }) => code)
    parentPort.postMessage({ values: values.length, old: cluster.bucket('old').properties.conflicts, set })
    await cluster.close()
  })`

function attachedUse(cluster: Cluster): Promise<unknown> {
  const url = new URL('../../../dist/ringspun.js', import.meta.url).href
  const worker = new Worker(inThread, { eval: true, workerData: { url, handle: cluster.handle() } })
  onTestFinished(async () => {
    await worker.terminate()
  })
  return new Promise((resolve, reject) => worker.once('message', resolve).once('error', reject))
}

test('another thread has the same modes, and the mode of a bucket that it uses first is recorded', async () => {
  const dir = temporary()
  await life({ dir }, async (cluster) => void (await cluster.bucket('old').put('k', 'v')))
  await life({ dir, ...last }, async (cluster) => {
    expect(await attachedUse(cluster)).toEqual({ values: 1, old: 'siblings', set: 'ok' })
  })
  await life({ dir }, async (cluster) => {
    expect(await valuesAfterTwoPuts(cluster, 'of-a-thread')).toBe(1)
    expect(cluster.bucket('also').properties).toMatchObject({ ...last, r: 1 })
  })
})

test('an attached thread gets an error if its bucket properties cannot be stored, and the cluster keeps working', async () => {
  const dir = temporary()
  await life({ dir }, async (cluster) => {
    // The first write to a bucket needs the file too.
    for (const name of ['of-a-thread', 'k']) await cluster.bucket(name).put('first', 'v')
    rmSync(join(dir, 'buckets.json'))
    mkdirSync(join(dir, 'buckets.json'))
    expect(await attachedUse(cluster)).toMatchObject({ values: 2, set: 'storage-unavailable' })
    expect(await valuesAfterTwoPuts(cluster, 'k')).toBe(2)
  })
})
