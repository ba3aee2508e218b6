// No record of an import replaces a different one, unless the last is meant to win.

import { expect, test } from 'vitest'
import { RecordCheck } from '../../dist/cli/data/import-check.js'
import { rules, sourceOf } from './helpers.js'

async function check(text: string, isLastWins = false) {
  const [kept, faults] = [[], []]
  const summary = { addFault: (place, reason) => faults.push(`${place}: ${reason}`), flushFaults: () => {} }
  const records = new RecordCheck(sourceOf(text, {}), summary as never, isLastWins)
  for await (const line of records.lines(rules)) kept.push(JSON.parse(String(line.text)).value)
  return { kept, faults }
}

test('every different record with an earlier key is a fault, and an exact repetition is not', async () => {
  const { kept, faults } = await check('key,value\na,x\na,y\na,y\na,x\n')
  expect(kept).toEqual(['x', 'x'])
  expect(faults).toEqual([3, 4].map((line) => expect.stringMatching(`^line ${line}: .*"a".*--last-wins`)))
})

test('the last record wins on request, also over a first row that resembles totals', async () => {
  expect(await check('key,value\na,x\na,y\n', true)).toEqual({ kept: ['x', 'y'], faults: [] })
  expect((await check('key,value\na,all\na,y\n', true)).kept.at(-1)).toBe('y')
})
