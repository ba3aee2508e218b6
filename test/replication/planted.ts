// Planted bugs of the carrier: each replaces one method. One of the checks in `found` must find it, in stories with the troubles in `only`. The
// hunt begins at the seed `near`.

import { clockTimestamp } from '../../src/core/versions/timestamp.js'
import { Contact } from '../../src/replication/contact.js'
import { Position } from '../../src/replication/entry.js'
import { Exchange } from '../../src/replication/exchange.js'
import { Hosts } from '../../src/replication/hosts.js'
import { OwedKeys } from '../../src/replication/owed-keys.js'
import { WallWindow } from '../../src/replication/progress.js'
import { Walks } from '../../src/replication/walks.js'
import type { Trouble, Violation } from './story.js'

// biome-ignore lint/suspicious/noExplicitAny: replacements reach what is private.
type Anything = any
type Method = (this: Anything, ...all: Anything[]) => Anything

export interface PlantedBug {
  readonly name: string
  readonly of: { readonly prototype: object; readonly name: string }
  /** Of a method, or of a property with a getter. */
  readonly method: string
  readonly plant: (method: Method) => Method
  readonly found: readonly Violation['check'][]
  readonly only: readonly Trouble[]
  readonly near?: number
}

const wrongEnd = ['lost', 'unsettled', 'different'] as const

export const plantedBugs: readonly PlantedBug[] = [
  {
    name: 'a host that hears less than it has does not mind',
    of: Exchange,
    method: 'isOwed',
    plant: () => () => false,
    found: wrongEnd,
    only: ['faults'],
    near: 42,
  },
  {
    name: 'the position is saved before entries are merged',
    of: Position,
    method: 'begin',
    plant: (begin) =>
      function (revision) {
        this.settled = Math.max(this.settled, revision)
        return begin.call(this, revision)
      },
    found: wrongEnd,
    only: ['deaths'],
    near: 133,
  },
  {
    name: 'tombstones are forgotten before every host has heard of them',
    of: Hosts,
    method: 'heardByAll',
    plant: () => () => Number.MAX_SAFE_INTEGER,
    found: ['back', ...wrongEnd],
    only: ['cuts', 'deaths'],
    near: 3,
  },
  {
    name: 'a host that was away for long goes on as if nothing was',
    of: Contact,
    method: 'judge',
    plant: (judge) =>
      function (met) {
        this.parts.progress.beatAt = 0
        judge.call(this, { ...met, isOldDirectory: false })
      },
    found: ['back', ...wrongEnd],
    only: ['absence'],
    near: 134,
  },
  {
    name: 'a home that was set back is not noticed',
    of: Contact,
    method: 'judge',
    plant: (judge) =>
      function (met) {
        this.isSetBack = false
        judge.call(this, { ...met, isSetBack: false })
      },
    found: wrongEnd,
    only: ['set-backs'],
    near: 11,
  },
  {
    name: 'a silent watch is believed',
    of: Contact,
    method: 'check',
    plant: () => () => {},
    found: wrongEnd,
    only: ['faults', 'silence'],
    near: 2,
  },
  {
    name: 'missed events are not made up for',
    of: Walks,
    method: 'want',
    plant: () => () => {},
    found: wrongEnd,
    only: ['local', 'deaths'],
  },
  {
    name: 'the record forgets what is owed',
    of: OwedKeys,
    method: 'leastStamp',
    plant: () => () => Number.POSITIVE_INFINITY,
    found: wrongEnd,
    only: ['deaths', 'cuts'],
    near: 138,
  },
  {
    name: 'the record forgets writes that are under way',
    of: WallWindow,
    method: 'least',
    plant: () =>
      function () {
        return clockTimestamp(this.readings.at(-1))
      },
    found: wrongEnd,
    only: ['deaths', 'local'],
    near: 29,
  },
  {
    name: 'what is written while a key is carried is not owed',
    of: OwedKeys,
    method: 'owe',
    plant: (owe) =>
      function (key, ...rest) {
        if (this.debts.get(key)?.taken === undefined) owe.call(this, key, ...rest)
      },
    found: wrongEnd,
    only: ['faults'],
    near: 71,
  },
  {
    name: 'a host believes what it knew, whatever the home says',
    of: Exchange,
    method: 'ask',
    plant: () => async () => Number.POSITIVE_INFINITY,
    found: wrongEnd,
    only: ['faults'],
  },
]

/** Returns a function that takes the bug out again. */
export function plant({ of, method, plant: make }: PlantedBug): () => void {
  const found = Object.getOwnPropertyDescriptor(of.prototype, method)
  const original = found?.get ?? found?.value
  if (found === undefined || typeof original !== 'function')
    throw new Error(`${of.name} has no method ${method}: give its new name`)
  const planted = make(original as Method)
  Object.defineProperty(of.prototype, method, {
    ...found,
    ...(found.get ? { get: planted } : { value: planted }),
  })
  return () => Object.defineProperty(of.prototype, method, found)
}
