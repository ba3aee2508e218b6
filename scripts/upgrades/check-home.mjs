// Checks that a host of the previous release and one of this build share a home, whichever of
// them creates it, and that no purged key returns through the earlier one. It needs nats-server.
//
//     node scripts/upgrades/check-home.mjs COMMIT_OR_BUILT_FOLDER

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { startNats } from '../servers/nats.mjs'
import { resolveBuild, root } from './releases.mjs'

assert.ok(process.argv[2], 'name the commit or the built folder of the earlier release')
const scratch = mkdtempSync(join(tmpdir(), 'ringspun-home-'))
const builds = { earlier: resolveBuild(process.argv[2], scratch), current: root }
assert.ok(builds.earlier, `"${process.argv[2]}" is neither a commit of this clone nor a built checkout`)
const nats = await startNats(scratch, 1)
assert.ok(nats, 'nats-server or its client is not installed')
const kinds = { exact: { exact: true }, latest: { conflicts: 'last-write-wins' }, siblings: {} }
const visitors = Array.from({ length: 30 }, (_, at) => `visitor-${at}`)

async function open(name, build, host) {
  const load = (file) => import(pathToFileURL(join(builds[build], 'dist', file)))
  const [{ Cluster }, { jetstream }] = [await load('index.js'), await load('adapters/jetstream.js')]
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    ...{ dir: join(scratch, name, host), nodes: 1, threads: 0, partitions: 4, reapAfterMs: 2_000 },
    ...{ timeout: 60_000, log: () => {}, home: jetstream({ name, host, connect: nats.connect }) },
  })
  const buckets = Object.entries(kinds).map(([kind, given]) =>
    cluster.bucket(kind, { ...given, home: 'all' }),
  )
  await cluster.ready()
  const each = (keys, work) => Promise.all(buckets.flatMap((bucket) => keys.map((key) => work(bucket, key))))
  return {
    cluster,
    put: (keys, value, ttl) =>
      each(keys, (bucket, key) => bucket.update(key, () => value, { ttl, home: true })),
    expect: (keys, value) =>
      each(keys, async (bucket, key) =>
        assert.equal((await bucket.get(key, { home: true })).value, value, `${name}: ${key} on ${host}`),
      ),
  }
}

async function check(founder) {
  const name = `by-${founder}`
  const { streams } = await nats.jetstream.jetstreamManager(nats.connection)
  const arePurged = async () => (await streams.info(`${name}-0`)).state.messages < visitors.length
  const hosts = { [founder]: await open(name, founder, founder) }
  for (const build of Object.keys(builds)) hosts[build] ??= await open(name, build, build)
  const { earlier, current } = hosts
  await earlier.put(['from-earlier', 'shortened'], 'first')
  await current.put(['from-current', 'extended'], 'first', 3_600_000)
  for (const host of [earlier, current]) await host.expect(['from-earlier', 'from-current'], 'first')
  await earlier.put(['extended'], 'permanent')
  await current.put(visitors, 'first', 3_000)
  await earlier.cluster.close()

  // The earlier host misses these versions, and no running host has the purged ones when it returns.
  const expired = [...visitors, 'shortened', 'extended']
  await current.put(expired, 'second', 500)
  for (const until = Date.now() + 60_000; !(await arePurged()); await sleep(200))
    assert.ok(Date.now() < until, `${name}: the expired keys were not purged`)
  await current.cluster.close()
  const running = [await open(name, 'current', 'new'), await open(name, 'earlier', 'earlier')]
  for (const host of running) await host.expect(expired, undefined)
  assert.ok(await arePurged(), `${name}: the purged keys are back in the stream`)
  // This is a rollback of the current host.
  running.push(await open(name, 'earlier', 'current'))
  for (const host of running) await host.expect(expired, undefined)
  for (const [at, writer] of running.entries()) {
    await writer.put([visitors[at]], 'again')
    for (const host of running) await host.expect([visitors[at]], 'again')
  }
  for (const { cluster } of running) await cluster.close()
  console.log(`ok: a home that the ${founder} build has created`)
}

try {
  await Promise.all(Object.keys(builds).map(check))
} finally {
  await nats.close()
  rmSync(scratch, { recursive: true, force: true })
}
