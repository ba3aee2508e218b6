// The directories, backups and exports of every release open with all their values and modes, under today's
// defaults. test/fixtures/releases has the data.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { restoreTo } from '../../dist/cli/recovery/restore.js'
import { importLines } from '../../dist/import-export/import-lines.js'
import type { ClusterOptions, RingspunError } from '../../dist/index.js'
import { patient } from '../client/internal-buckets.js'
import { type PackedDirectory, unpack } from '../fixtures/packed-directory.js'
import {
  expectBucket,
  expectValues,
  expectWhole,
  expectWritable,
  layout,
  modeOf,
  numbers,
  releases,
  releasesWith,
} from '../fixtures/releases/contents.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'
import { availableStores } from '../support/stores.js'

function open(dir: string, options?: ClusterOptions) {
  return openCluster({ ...layout, dir, threads: 0, ...options })
}

function unpacked(packed: PackedDirectory): string {
  const dir = temporary()
  unpack(packed, dir)
  return dir
}

test('the last release has a fixture', () => {
  const [, last] = /^last_release=(\w+)/m.exec(readFileSync('.ci/steps.sh', 'utf8')) ?? []
  expect(releases.map(({ commit }) => commit)).toContain(last)
})

describe.each(availableStores)('with %s', (store) => {
  test.each(releasesWith(store))('a killed directory of $commit opens whole, twice', async (release) => {
    const dir = unpacked(release[store])
    const first = await open(dir)
    await expectWhole(first, release)
    await first.close()
    const second = await open(dir)
    await expectWhole(second, release)
    await expectWritable(second)
  })
})

/** Each of these has old formats that the other lacks. */
const oldest = releasesWith('rocksdb').filter(({ commit }) => ['21d2bd0', 'f99f26ab'].includes(commit))

test.each(oldest)(
  'an upgrade from $commit is repeated if a crash leaves the old catalog',
  async (release) => {
    const dir = unpacked(release.rocksdb)
    const file = join(dir, 'buckets.json')
    const stored = JSON.parse(readFileSync(file, 'utf8'))
    // The stores are then upgraded, but no step's result is in the catalog.
    for (let crashes = 0; crashes < 2; crashes++) {
      writeFileSync(file, JSON.stringify({ ...stored, orders: { ...stored.orders, n: 5 } }))
      rmSync(`${file}.new`, { force: true })
      const cluster = await open(dir)
      if (crashes === 1) await expectWhole(cluster, release)
      await cluster.close()
      expect(JSON.parse(readFileSync(file, 'utf8'))).toMatchObject({ orders: { n: 3 }, late: {} })
    }
  },
)

test.each(releasesWith('backup'))('a backup and an export of $commit are read whole', async (release) => {
  const [file, dir] = [join(temporary(), 'backup'), join(temporary(), 'restored')]
  writeFileSync(file, release.backup, 'base64')
  await restoreTo(dir, file, { partitions: layout.partitions, log: () => {} })
  const restored = await open(dir)
  await expectWhole(restored, release)
  await expectWritable(restored)

  const imported = await open(temporary())
  const lines = (release.exported as string).trimEnd().split('\n')
  await importLines(
    imported,
    'values',
    lines.map((line) => Buffer.from(line)),
  )
  await expectValues(imported)
})

test.each(releasesWith('defaults'))(
  "a bucket of $commit keeps its cluster's former mode",
  async (release) => {
    const cluster = await open(unpacked(release.defaults))
    expect(modeOf(cluster, 'plain')).toBe('last-write-wins')
    await expectBucket(cluster, 'plain', numbers)
  },
)

test.each(releasesWith('repair'))('the keys that $commit has found lost stay lost', async (release) => {
  const cluster = await open(unpacked(release.repair))
  await expectBucket(cluster, 'triple', numbers)
  const { value: lost = {} } = await cluster.bucket<Record<string, string>>('notes').get('lost', patient)
  expect(new Set(Object.values(lost))).toEqual(new Set(['data-lost']))
  for (const [key, values] of Object.entries(numbers)) {
    const read = cluster.bucket('single').get(key, patient)
    const found = await read.then(({ values }) => values).catch(({ code }: RingspunError) => code)
    expect(found, key).toEqual(lost[key] ?? values)
  }
})
