// Index definitions are stored outside buckets.json, so that versions without indexes can still open the
// directory.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { checkBucketOptions, checkClusterOptions } from '../../dist/client/arguments/options.js'
import { Buckets } from '../../dist/client/catalog/buckets.js'
import { CatalogFiles } from '../../dist/client/catalog/buckets-file.js'
import { openDataDirectory } from '../../dist/storage/data-directory.js'
import { replaceFile } from '../storage/replace-file.js'

const dir = mkdtempSync(join(tmpdir(), 'ringspun-indexes-'))
afterAll(() => rmSync(dir, { recursive: true, force: true }))

function use<R>(act: (buckets: Buckets) => R): R {
  const directory = openDataDirectory(dir, { nodes: 3, partitions: 8, hash: undefined }, '0.0.0')
  try {
    const settings = checkClusterOptions({ dir, conflicts: 'siblings', nodes: 3 })
    return act(new Buckets(settings, new CatalogFiles(directory, settings)))
  } finally {
    directory.close()
  }
}

const storedIn = (file: string) => JSON.parse(readFileSync(join(dir, file), 'utf8')) as object

it('index definitions are stored in their own file and survive a restart', () => {
  const indexes = { byCustomer: ['customer', 'date'] }
  use((buckets) => buckets.set('orders', checkBucketOptions({ conflicts: 'last-write-wins', indexes })))
  expect(storedIn('buckets.json')).toMatchObject({ orders: { conflicts: 'last-write-wins' } })
  expect(JSON.stringify(storedIn('buckets.json'))).not.toContain('byCustomer')
  expect(use((buckets) => buckets.get('orders').indexes)).toEqual(indexes)
  expect(use((buckets) => buckets.isChange('orders', checkBucketOptions({ indexes })))).toBe(false)
})

it('a bucket that an earlier version switched to siblings is opened without its indexes', () => {
  const stored = join(dir, 'buckets.json')
  const earlier = readFileSync(stored, 'utf8').replace('"last-write-wins"', '"siblings"')
  replaceFile(stored, earlier)
  const { conflicts, indexes } = use((buckets) => buckets.get('orders'))
  expect([conflicts, indexes]).toEqual(['siblings', undefined])
})
