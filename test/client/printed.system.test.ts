// `console.log` of a cluster or a bucket shows its options, and no secrets.

import { inspect } from 'node:util'
import { expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { small } from './helpers.js'

test('a cluster prints only its options, and a bucket only its name and properties', async () => {
  const cluster = await Cluster.open(small)
  const bucket = cluster.bucket('carts')
  expect(inspect(bucket)).toBe(inspect({ name: 'carts', properties: bucket.properties }))
  expect(inspect(cluster)).toBe(inspect({ options: cluster.options }))
  await cluster.close()
})
