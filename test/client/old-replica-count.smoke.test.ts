// While n changes, `ringspun check` and an open judge a missing store by the n with which the keys were
// written. quorum-changes.system.test.ts covers longer sequences of changes.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { salvageDirectory } from '../../dist/owner/operator/salvage/salvage.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'

const options = { threads: 0, nodes: 3, partitions: 8, timeout: 30_000 } as const
const keys = Array.from({ length: 40 }, (_, at) => `k${at}`)

test.each([
  { from: 3, to: 1, verdict: 'repairable', outcomes: ['value'] },
  { from: 1, to: 3, verdict: 'lost', outcomes: ['value', 'data-lost'] },
])(
  'a store that goes missing while n changes from $from to $to is judged by the old n',
  async ({ from, to, verdict, outcomes }) => {
    const dir = temporary()
    const writer = await openCluster({ ...options, dir, n: from })
    await writer.bucket('users').putMany(keys.map((key) => [key, 'value']))
    await writer.close()
    const changer = await openCluster({ ...options, dir, n: to })
    expect(changer.status().partitionsToCopy).toBeGreaterThan(0)
    await changer.close()
    rmSync(join(dir, 'node-2'), { recursive: true })

    expect((await salvageDirectory(dir, {})).report.verdict).toBe(verdict)
    const users = (await openCluster({ ...options, dir, n: to })).bucket('users')
    const outcomeOf = (key: string) =>
      users.get(key).then(
        ({ value }) => value,
        ({ code }) => code,
      )
    expect(new Set(await Promise.all(keys.map(outcomeOf)))).toEqual(new Set(outcomes))
  },
)
