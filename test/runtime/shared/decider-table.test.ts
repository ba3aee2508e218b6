// Each partition has an ownership word that names its decider. If two nodes try to take it, exactly one wins,
// and the word never repeats a value.

import { expect, it } from 'vitest'
import { deciderWord, nodeIn, noneYet, timestampIn } from '../../../dist/actors/deciders.js'
import { createDeciderTable, DeciderTable } from '../../../dist/runtime/shared/decider-table.js'

const stamp = 1_700_000_000_000 * 2048

function table(): DeciderTable {
  const made = new DeciderTable(createDeciderTable(8))
  made.startAbove(stamp)
  return made
}

it('an ownership word can hold the largest timestamps and node numbers', () => {
  for (const each of [0, 1, stamp, Number.MAX_SAFE_INTEGER]) {
    for (const node of [0, 1, 64, 127]) {
      const word = deciderWord(each, node)
      expect([timestampIn(word), nodeIn(word)]).toEqual([each, node])
      expect(BigInt.asIntN(64, word)).toBe(word)
    }
  }
})

it('an ownership word starts with no node, and above every stored timestamp', () => {
  const deciders = table()
  for (const partition of [0, 7]) {
    expect(nodeIn(deciders.read(partition))).toBe(noneYet)
    expect(timestampIn(deciders.read(partition))).toBeGreaterThan(stamp)
  }
})

it('only one of two nodes can take an ownership word, and other partitions are unaffected', () => {
  const deciders = table()
  const seen = deciders.read(3)
  const first = deciderWord(stamp + 5, 1)
  expect(deciders.replace(3, seen, first)).toBe(true)
  expect(deciders.replace(3, seen, deciderWord(stamp + 9, 2))).toBe(false)
  expect(deciders.read(3)).toBe(first)
  expect(nodeIn(deciders.read(2))).toBe(noneYet)
})

it('the decider table can be copied incrementally', () => {
  const deciders = table()
  const copy = new DeciderTable(createDeciderTable(8))
  const known: number[] = []
  copy.adopt(deciders.changedSince(known))
  deciders.replace(7, deciders.read(7), deciderWord(stamp + 5, 1))
  const news = deciders.changedSince(known)
  expect(news).toHaveLength(1)
  copy.adopt(news)
  for (let partition = 0; partition < 8; partition++) {
    expect(copy.read(partition)).toBe(deciders.read(partition))
  }
  expect(deciders.changedSince(known)).toEqual([])
})

it('a stripe is unsettled only in the term that has opened it, which alone can settle it', () => {
  const deciders = table()
  const [former, current] = [stamp + 5, stamp + 9]
  deciders.publishTerm(3, former, 0)
  deciders.openStripe(3, 17, former)
  expect(deciders.settledTerm(3, 17)).toBeUndefined()
  expect(deciders.settledTerm(3, 18)).toMatchObject({ since: former })
  deciders.publishTerm(3, current, 700)
  expect(deciders.settledTerm(3, 17)).toMatchObject({ since: current, strayUntil: 700 })
  deciders.openStripe(3, 17, current)
  deciders.openStripe(3, 17, former)
  deciders.settleStripe(3, 17, former)
  expect(deciders.settledTerm(3, 17)).toBeUndefined()
  deciders.settleStripe(3, 17, current)
  expect(deciders.settledTerm(3, 17)).toMatchObject({ since: current })
})

it('a copy of the decider table has no settled term and no synced node', () => {
  const copy = new DeciderTable(createDeciderTable(8))
  copy.adopt(table().changedSince([]))
  expect(copy.settledTerm(3, 17)).toBeUndefined()
  expect(copy.areSynced([1], 1)).toBe(false)
})
