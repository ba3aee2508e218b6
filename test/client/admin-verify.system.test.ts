// `admin.verify` is missing from the public types, so only this test shows that programs depend on it.

import { expect, test } from 'vitest'
import { openSmall } from './helpers.js'

test('admin.verify is an alias of cluster.verify', async () => {
  const cluster = await openSmall({ threads: 0 })
  expect(await cluster.admin.verify({ deep: true })).toMatchObject({ equal: true })
  await expect(cluster.admin.verify({ timeout: 0 })).rejects.toMatchObject({ code: 'option-invalid' })
})
