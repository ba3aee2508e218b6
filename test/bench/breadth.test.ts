// The rows of `bench -- breadth` must reach the manual with each cost in the column of its mode.

import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { groupsAt } from '../../bench/compare/breadth-workloads.mjs'
import { withBlock } from '../../bench/publish/figures-page.mjs'
import { bucketsTable, headlines, renderers } from '../../bench/publish/figures-tables.mjs'

const cost = (cpu: number) => ({ cpu, elapsed: 2 * cpu })
const results = groupsAt(100).flatMap(({ mode, rows }) =>
  Object.entries<{ work: string; items?: number }>(rows).map(([id, { work, items = 1 }]) => ({
    name: `${id}-${mode}`,
    id,
    mode,
    work,
    items,
    ringspun: cost({ exact: 30, lww: 10, siblings: 20 }[mode as string] as number),
    redis: cost(1_234),
  })),
)

it('every row has its own name, and the modes of a row describe the same work', () => {
  expect(new Set(results.map(({ name }) => name)).size).toBe(results.length)
  const distinct = (values: string[]) => new Set(values).size
  expect(distinct(results.map(({ id, work }) => `${id} ${work}`))).toBe(distinct(results.map(({ id }) => id)))
})

it('the table has one line for the three modes, and empty cells for what was not measured', () => {
  const lines = bucketsTable(results.filter(({ id }) => ['put', 'lock'].includes(id))).split('\n')
  expect(lines[0]).toBe('| Work | Exact (default) | Last-write-wins | Siblings | lmdb-js | Redis |')
  expect(lines.slice(2)).toEqual([
    '| `put` of a new key | 30 (60) | 10 (20) | 20 (40) |  | 1,230 (2,470) |',
    '| Lock and unlock | 30 (60) |  |  |  | 1,230 (2,470) |',
  ])
})

it('a bulk load is also given as a total', () => {
  expect(renderers.breadth(results)['bulk-load']).toContain(
    'A last-write-wins bucket loads 100,000 rows in 2 s, with 1 s of CPU time.',
  )
})

it.each([
  ['docs/reference/performance.md', renderers],
  ['README.md', headlines],
])('%s has a place for every block that is made from the rows', (file, { breadth }) => {
  const text = readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8')
  for (const [name, content] of Object.entries<string>(breadth(results)))
    expect(withBlock(text, name, content)).toContain(content)
})
