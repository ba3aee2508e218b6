// A running holder removes the files that a killed process has left in the data directory.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { holderOf, openMembers } from './members.js'

test('the files of a killed client are removed, and those of a living one stay', async () => {
  const { dir, members } = await openMembers(2)
  const marks = () => readdirSync(join(dir, 'processes')).filter((name) => name.startsWith('client-'))
  const holder = holderOf(dir)
  expect(marks()).toHaveLength(4)
  await members[0].kill()
  await expect.poll(marks).toHaveLength(2)
  expect(holderOf(dir)).toBe(holder)
})
