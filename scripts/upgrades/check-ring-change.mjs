// Checks that the previous release and this build each complete a join and a leave that the other has begun.
//
//     node scripts/upgrades/check-ring-change.mjs COMMIT_OR_BUILT_FOLDER

import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { resolveBuild, root } from './releases.mjs'

assert.ok(process.argv[2], 'name the commit or the built folder of the earlier release')
const scratch = mkdtempSync(join(tmpdir(), 'ringspun-ring-'))
const builds = { earlier: resolveBuild(process.argv[2], scratch), current: root }
assert.ok(builds.earlier, `"${process.argv[2]}" is neither a commit of this clone nor a built checkout`)
const keys = Array.from({ length: 2_000 }, (_, at) => `key-${at}`)
const buckets = { one: { n: 1, r: 1, w: 1 }, three: {} }

async function using(build, dir, use) {
  const { Cluster } = await import(pathToFileURL(join(builds[build], 'dist/index.js')))
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    dir,
    nodes: 3,
    partitions: 64,
    timeout: 60_000,
  })
  try {
    await use(cluster)
  } finally {
    await cluster.close()
  }
}

async function until(isDone) {
  for (const end = Date.now() + 300_000; !isDone(); await sleep(10)) assert.ok(Date.now() < end, `${isDone}`)
}

async function handOver(first, second, plan, round) {
  const dir = join(scratch, `data-${first}`)
  const moved = () => JSON.parse(readFileSync(join(dir, 'ring.json'), 'utf8')).ring.change?.moved ?? []
  await using(first, dir, async (cluster) => {
    for (const [name, options] of Object.entries(buckets))
      await cluster.bucket(name, options).putMany(keys.map((key) => [key, round]))
    cluster.admin.plan(plan)
    await cluster.admin.commit()
    await until(() => moved().filter(Boolean).length >= 24)
  })
  assert.ok(moved().includes(0), 'the change ended before the handover')
  await using(second, dir, async (cluster) => {
    await until(() => !cluster.admin.transfers().isChanging)
    for (const name of Object.keys(buckets))
      for (const { values } of await cluster.bucket(name, buckets[name]).getMany(keys))
        assert.equal(values.length, round)
  })
  console.log(`ok: the ${second} build completed ${JSON.stringify(plan)} of the ${first} build`)
}

try {
  for (const [first, second] of [
    ['earlier', 'current'],
    ['current', 'earlier'],
  ]) {
    await handOver(first, second, { join: 1 }, 1)
    await handOver(first, second, { leave: [1] }, 2)
  }
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
