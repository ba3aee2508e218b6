// Results keep the fields that their types promise when they are copied, serialized or printed.

import { inspect } from 'node:util'
import { expect, test } from 'vitest'
import { conflicts, overwrite, toAllReplicas } from '../support/conflict-modes.js'
import { expectRefused, openShared } from './helpers.js'

const cluster = await openShared({ conflicts })

function copiesOf(result: object | undefined): unknown[] {
  return [{ ...result }, JSON.parse(JSON.stringify(result)), structuredClone(result)]
}

test('every kind of read keeps `value` in a copy and in the console', async () => {
  const bucket = cluster.bucket<object>('reads')
  const value = { city: 'Oslo' }
  await bucket.put('lasting', value, toAllReplicas)
  await bucket.put('expiring', value, { ...toAllReplicas, ttl: 600_000 })
  const results = [
    ...(await bucket.getMany(['lasting', 'expiring'])),
    await bucket.get('lasting'),
    await bucket.get('expiring'),
    await bucket.update('lasting', () => undefined),
    ...(await bucket.scan()).entries,
    ...(await bucket.range()).entries,
  ]
  expect(results).toHaveLength(9)
  for (const result of results) {
    for (const copy of copiesOf(result)) expect(copy).toMatchObject({ value })
    expect(inspect(result)).toContain("value: { city: 'Oslo' }")
  }
  expect({ ...(await bucket.get('absent')) }).toStrictEqual({ values: [], value: undefined, expiresAt: 0 })
})

test('a write result keeps `context` and `previous` in a copy', async () => {
  const bucket = cluster.bucket<number>('writes')
  const first = await bucket.put('k', 1)
  for (const copy of copiesOf(first)) expect(copy).toMatchObject({ context: first.context, previous: [] })
  const second = await overwrite(bucket, 'k', 2, { returnPrevious: true })
  for (const copy of copiesOf(second)) expect(copy).toMatchObject({ context: second.context, previous: [1] })
  expect(inspect(second)).toContain('previous: [ 1 ]')
  const updated = await bucket.update('k', () => 3)
  for (const copy of copiesOf(updated)) expect(copy).toMatchObject({ context: expect.any(String), value: 3 })
})

test('conflicting siblings can be copied, and only reading `value` throws', async () => {
  const bucket = cluster.bucket<number>('siblings', { conflicts: 'siblings' })
  await bucket.put('k', 1, toAllReplicas)
  await bucket.put('k', 1, toAllReplicas)
  expect({ ...(await bucket.get('k')) }).toMatchObject({ values: [1, 1], value: 1 })
  await bucket.put('k', 2, toAllReplicas)
  for (const result of [await bucket.get('k'), (await bucket.scan()).entries[0]]) {
    for (const copy of copiesOf(result)) {
      expect(copy).toMatchObject({ values: [1, 1, 2] })
      expect(copy).not.toHaveProperty('value')
    }
    await expectRefused(() => result?.value, 'too-many-siblings')
  }
})
