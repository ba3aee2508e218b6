// Tests the parts of the `home` option of clusters and buckets that need no running home.

import { resolve } from 'node:path'
import { expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { checkClusterOptions } from '../../../dist/client/arguments/options.js'
import { Buckets } from '../../../dist/client/catalog/buckets.js'

const settings = checkClusterOptions({ dir: './data', conflicts: 'siblings', home: './home.mjs' })

test("the path of a home's module is made absolute, for processes with a different working directory", () => {
  expect(settings.home?.module).toBe(resolve('home.mjs'))
  const url = 'file:///srv/home.mjs'
  expect(checkClusterOptions({ dir: './data', home: url }).home?.module).toBe(url)
})

test('a bucket beyond the limit of buckets with a home is refused and not stored', () => {
  const buckets = new Buckets(settings, undefined)
  for (let count = 1; count <= limits.homedBucketsMax; count++) buckets.set(`b${count}`, { home: 'all' })
  const tooMany = () => buckets.set('more', { home: 'all' })
  expect(tooMany).toThrow(expect.objectContaining({ code: 'option-invalid' }))
  expect([buckets.has('more'), buckets.homed().length]).toEqual([false, limits.homedBucketsMax])
  expect(buckets.set('b7', { home: 'all', ttl: 1_000 })).toMatchObject({ home: 'all', ttl: 1_000 })
})
