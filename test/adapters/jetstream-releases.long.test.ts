// The NATS streams of every release serve the host that wrote them, and a new one. test/fixtures/releases
// has the data.

import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { startNats } from '../../scripts/servers/nats.mjs'
import { patient } from '../client/internal-buckets.js'
import { type PackedDirectory, unpack } from '../fixtures/packed-directory.js'
import { expectBucket, layout, numbers, releasesWith } from '../fixtures/releases/contents.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'
import { hasNats } from './nats-servers.js'

const { 'key-3': _deleted, ...kept } = numbers
const replicated = { ...kept, 'until 2099': ['open'] }

test.skipIf(!hasNats).each(releasesWith('streams'))('a home of $commit opens whole', async (release) => {
  const folder = temporary()
  unpack(release.streams, join(folder, 'nats-0/store'))
  unpack(release.host as PackedDirectory, join(folder, 'first'))
  const { connect, close } = (await startNats(folder, 1)) ?? expect.fail('nats-server did not start')
  onTestFinished(close)
  const kinds = {
    latest: { conflicts: 'last-write-wins' },
    siblings: { conflicts: 'siblings' },
    ...(release.features.includes('exactHomes') && { exact: { exact: true } }),
  } as const
  const open = async (host: string) => {
    const home = jetstream({ name: 'shop', host, connect })
    const cluster = await openCluster({ ...layout, dir: join(folder, host), threads: 0, home })
    for (const [name, kind] of Object.entries(kinds)) cluster.bucket(name, { ...kind, home: 'all' })
    await cluster.ready(patient)
    for (const name of Object.keys(kinds))
      await expectBucket(cluster, name, name === 'exact' ? { ...replicated, visits: [2] } : replicated)
    return cluster
  }
  // The new host comes first, so that it finds only what the release has stored.
  const [added, first] = [await open('added'), await open('first')]
  for (const name of Object.keys(kinds)) {
    await first.bucket(name).update('key-1', () => 'changed', { home: true, ...patient })
    expect((await added.bucket(name).get('key-1', { home: true, ...patient })).value).toBe('changed')
  }
})
