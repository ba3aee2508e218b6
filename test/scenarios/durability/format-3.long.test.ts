// A data directory of format 3, whose process was killed while hints for one node were pending. It opens with
// all its data, even if the first attempt is killed at any step, and its old contexts stay valid.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { contexts, filesOfFormat3, unpackFormat3 } from '../../fixtures/format-3.js'
import { openCluster, refusalOf, temporary, until } from '../../runtime/threads/cluster-helpers.js'
import { replaceFile } from '../../storage/replace-file.js'

function fromBefore(): string {
  const dir = temporary()
  unpackFormat3(dir)
  return dir
}

/** Opens the directory, and waits until every node has all its acknowledged writes. */
async function opened(dir: string): Promise<LocalCluster> {
  const cluster = await openCluster({ dir, partitions: undefined })
  await until('all nodes are complete', () => cluster.status().nodes.every(({ complete }) => complete))
  return cluster
}

async function expectWhole(cluster: LocalCluster): Promise<void> {
  const carts = cluster.bucket<unknown>('carts')
  const latest = cluster.bucket<unknown>('latest')
  const valuesOf = async (bucket: typeof carts, key: string) => [...(await bucket.get(key)).values].sort()
  expect(await valuesOf(carts, 'flushed')).toEqual([{ milk: 2 }])
  expect(await valuesOf(carts, 'rewritten')).toEqual(['new'])
  expect(await valuesOf(carts, 'large')).toEqual(['x'.repeat(20_000)])
  expect(await valuesOf(carts, 'lives')).toEqual(['second'])
  expect(await valuesOf(carts, 'pair')).toEqual(['left', 'right'])
  for (const key of ['deleted', 'expired']) expect(await valuesOf(carts, key)).toEqual([])
  expect(await carts.get('mortal')).toMatchObject({
    values: ['until 2099'],
    expiresAt: 4_070_908_800_000,
  })
  expect(await carts.count()).toBe(6)

  expect(latest.properties).toMatchObject({ conflicts: 'last-write-wins', n: 2, r: 1 })
  expect(await valuesOf(latest, 'flushed')).toEqual([Buffer.from([1, 2, 3])])
  expect(await valuesOf(latest, 'deleted')).toEqual([])
  expect((await cluster.bucket('cache').get('k')).values).toEqual([])
  // Node 3 gets some of these keys only through hints.
  await until('hints are delivered', () => cluster.status().nodes.every(({ hints }) => hints === 0))
  for (let i = 0; i < 20; i++) expect(await valuesOf(latest, `hinted-${i}`)).toEqual([`value ${i}`])
  expect(await cluster.verify()).toMatchObject({ equal: true, missing: 0, damaged: 0 })
}

test('a format 3 directory opens with all its data, accepts writes, and keeps both across a restart', async () => {
  const dir = fromBefore()
  const cluster = await opened(dir)
  await expectWhole(cluster)
  expect(JSON.parse(readFileSync(join(dir, 'ringspun.json'), 'utf8'))).toMatchObject({ format: 4, needs: [] })
  await cluster.bucket('latest').put('flushed', 'written later')
  await cluster.close()

  const again = await opened(dir)
  expect((await again.bucket('latest').get('flushed')).values).toEqual(['written later'])
  await again.bucket('latest').put('flushed', Buffer.from([1, 2, 3]))
  await expectWhole(again)
})

test('a put with an old context replaces the versions that the context covers, and no others', async () => {
  const cluster = await opened(fromBefore())
  const carts = cluster.bucket<string>('carts')
  const after = async (key: string, value: string, context: string) => {
    await carts.put(key, value, { context })
    return [...(await carts.get(key)).values].sort()
  }
  expect(await after('lives', 'third', contexts.lives)).toEqual(['third'])
  expect(await after('deleted', 'back', contexts.deleted)).toEqual(['back'])
  expect(await after('pair', 'instead of left', contexts.left)).toEqual(['instead of left', 'right'])
  expect(await after('pair', 'instead of both', contexts.pair)).toEqual([
    'instead of both',
    'instead of left',
  ])
  const latest = cluster.bucket<string>('latest')
  await latest.put('flushed', 'later', { context: contexts.latest })
  expect((await latest.get('flushed')).values).toEqual(['later'])
  await expect(carts.put('other', 'v', { context: contexts.lives })).rejects.toMatchObject({
    code: 'context-mismatch',
  })
})

test('a directory stays in format 3 if opening it is refused because of the options', async () => {
  const dir = fromBefore()
  replaceFile(join(dir, 'buckets.json'), '{ "wide": { "r": 3 } }')
  const identity = readFileSync(join(dir, 'ringspun.json'), 'utf8')
  expect((await refusalOf({ dir, partitions: undefined, n: 2 })).code).toBe('quorum-invalid')
  expect(readFileSync(join(dir, 'ringspun.json'), 'utf8')).toBe(identity)
})

test.each(['begins', 'written', 'renamed', '15', '40', '100', 'first node', 'open'])(
  'the upgrade from format 3 survives a kill at the step: %s',
  async (step) => {
    const dir = fromBefore()
    const script = fileURLToPath(new URL('./open-format-3.mjs', import.meta.url))
    const child = spawn(process.execPath, [script, dir, step], { stdio: 'inherit' })
    expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
    const { format } = JSON.parse(readFileSync(join(dir, 'ringspun.json'), 'utf8'))
    expect(format).toBe(['begins', 'written'].includes(step) ? 3 : 4)
    if (format === 3) {
      // Every byte is as the older program left it.
      for (const [path, bytes] of filesOfFormat3())
        expect(readFileSync(join(dir, path)).equals(bytes), path).toBe(true)
    }
    await expectWhole(await opened(dir))
  },
)
