// Checks that a release that is too old and this build refuse each other with `holder-version`, whichever of
// them holds the directory, and that the running side keeps its holder and its memory.
//
//     node scripts/upgrades/check-refusal.mjs [COMMIT_OR_BUILT_FOLDER]

import assert from 'node:assert/strict'
import { fork, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { resolveBuild, root } from './releases.mjs'

/** The newest release that this build refuses. */
const newestRefused = '6a1843b5'
const [, script, ...args] = process.argv

/** A member reports how its `Cluster.open` has ended, and then responds to every message. */
async function runMember(build, dir) {
  const { Cluster } = await import(pathToFileURL(join(build, 'dist/index.js')))
  const cluster = await Cluster.open({ dir, nodes: 3, shared: true, timeout: 60_000, log() {} }).catch(
    (error) => {
      process.send(error.code, () => process.exit())
    },
  )
  if (cluster === undefined) return
  const [cache, bucket] = [cluster.cache('pages', { ttl: 600_000 }), cluster.bucket('notes', { exact: true })]
  const actions = {
    write: () => Promise.all([cache.set('key', 'in memory'), bucket.put('key', 'on disk')]).then(() => true),
    read: async () => [await cache.get('key'), (await bucket.get('key')).value],
  }
  process.on('message', async (action) => process.send(await actions[action]()))
  process.once('disconnect', () => cluster.close())
  process.send('open')
}

async function start(build, dir) {
  const child = fork(script, ['member', build, dir])
  const [exited, reply] = [once(child, 'exit'), async () => (await once(child, 'message'))[0]]
  return {
    result: await reply(),
    ask: (action) => child.send(action) && reply(),
    leave: () => Promise.all([exited, child.connected && child.disconnect()]),
  }
}

function command(build, ...words) {
  const options = { encoding: 'utf8', timeout: 60_000 }
  return spawnSync(process.execPath, [join(build, 'dist/cli/main.js'), ...words], options)
}

async function check(running, other, dir) {
  const holder = () => readFileSync(join(dir, 'processes/pid'), 'utf8')
  const members = [await start(running, dir)]
  try {
    await members[0].ask('write')
    const first = holder()
    assert.equal((await start(other, dir)).result, 'holder-version')
    assert.match(command(other, 'serve', '--dir', dir, '--port', '0').stderr, /stop all processes/)
    if (other === root) assert.match(command(root, 'status', '--dir', dir).stderr, /stop all processes/)
    assert.deepEqual(await members[0].ask('read'), ['in memory', 'on disk'])
    await members.pop().leave()
    if (running === root) assert.equal((await start(other, dir)).result, 'holder-version')
    assert.equal(holder(), first)
    // The processes of this build need no `ringspun stop`, because a holder that only lingers yields to them.
    members.push(...(await Promise.all([1, 2, 3].map(() => start(root, dir)))))
    assert.deepEqual(
      members.map(({ result }) => result),
      ['open', 'open', 'open'],
    )
    assert.equal((await members[0].ask('read'))[1], 'on disk')
  } finally {
    await Promise.all(members.map((member) => member.leave()))
    command(root, 'stop', '--dir', dir)
  }
  console.log(`ok: a holder of ${running === root ? 'this build' : 'the old release'}`)
}

if (args[0] === 'member') await runMember(args[1], args[2])
else {
  const scratch = mkdtempSync(join(tmpdir(), 'ringspun-refusal-'))
  process.env.RINGSPUN_CACHE_DIR = scratch
  try {
    const old = resolveBuild(args[0] ?? newestRefused, scratch)
    assert.ok(old, 'the old release is neither a commit of this clone nor a built checkout')
    await check(root, old, join(scratch, 'new'))
    await check(old, root, join(scratch, 'old'))
  } finally {
    rmSync(scratch, { recursive: true, force: true, maxRetries: 10 })
  }
}
