// A namespace's slot is stored and sent in forms that start with its folded slot.

import { expect, test } from 'vitest'
import {
  isSlot,
  keySlot,
  namespaceSlot,
  slotFromText,
  slotsFromLog,
  slotsToLog,
  slotToText,
  tagSlot,
  wholeSlot,
} from '../../../dist/runtime/shared/invalidations.js'

const names = Array.from({ length: 20_000 }, (_, at) => `name ${at}`)

test('every kind of slot survives the disk and the log between hosts', () => {
  const slots = [wholeSlot, tagSlot, keySlot, namespaceSlot].flatMap((slotOf) => names.map(slotOf))
  expect(slots).toContain(0)
  expect(slots.filter((slot) => slotFromText(slotToText(slot)) !== slot)).toEqual([])
  expect(slots.filter((slot) => slotsFromLog(slotsToLog([slot])).join() !== String(slot))).toEqual([])
  expect(slotsFromLog(slotsToLog([4_096, 4_097]))).toEqual([4_096, 4_097])
})

test('both forms start with the folded slot of the namespace', () => {
  const isUnderstood = (name: string) => {
    const slot = namespaceSlot(name)
    const logged = slotsToLog([slot])
    return (
      Number(slotToText(slot)) === wholeSlot(name) && logged[0] === wholeSlot(name) && logged.every(isSlot)
    )
  }
  expect(names.filter((name) => !isUnderstood(name))).toEqual([])
})
