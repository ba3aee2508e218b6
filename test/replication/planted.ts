// Planted bugs for the replicator, each of which replaces one method. One of the checks in `found` must
// detect the bug, in scenarios with the faults in `only`. The search starts at the seed `near`.

import { clockTimestamp } from '../../dist/core/versions/timestamp.js'
import { Hosts } from '../../dist/replication/hosts.js'
import { KeySync } from '../../dist/replication/key-sync.js'
import { WallWindow } from '../../dist/replication/progress.js'
import { Session } from '../../dist/replication/session.js'
import { UnsentKeys } from '../../dist/replication/unsent-keys.js'
import { UnsentScans } from '../../dist/replication/unsent-scans.js'
import { WatchPosition } from '../../dist/replication/watch-position.js'
import type { Trouble, Violation } from './random-scenario.js'

// biome-ignore lint/suspicious/noExplicitAny: replacements reach what is private.
type Anything = any
type Method = (this: Anything, ...all: Anything[]) => Anything

export interface PlantedBug {
  readonly name: string
  readonly of: { readonly prototype: object; readonly name: string }
  /** The name of a method or a getter. */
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
    of: KeySync,
    method: 'needsUpload',
    plant: () => () => false,
    found: wrongEnd,
    only: ['faults'],
    near: 42,
  },
  {
    name: 'the position is saved before entries are merged',
    of: WatchPosition,
    method: 'begin',
    plant: (begin) =>
      function (revision) {
        this.settled = Math.max(this.settled, revision)
        return begin.call(this, revision)
      },
    found: wrongEnd,
    only: ['deaths'],
    near: 61,
  },
  {
    name: 'tombstones are forgotten before every host has heard of them',
    of: Hosts,
    method: 'receivedByAll',
    plant: () => () => Number.MAX_SAFE_INTEGER,
    found: ['back', ...wrongEnd],
    only: ['cuts', 'deaths'],
    near: 10,
  },
  {
    name: 'a host that was away for long goes on as if nothing was',
    of: Session,
    method: 'applyHandshake',
    plant: (applyHandshake) =>
      function (result) {
        this.parts.progress.beatAt = 0
        applyHandshake.call(this, { ...result, isOldDirectory: false })
      },
    found: ['back', ...wrongEnd],
    only: ['absence'],
    near: 134,
  },
  {
    name: 'a home that was set back is not noticed',
    of: Session,
    method: 'applyHandshake',
    plant: (applyHandshake) =>
      function (result) {
        this.isRolledBack = false
        applyHandshake.call(this, { ...result, isRolledBack: false })
      },
    found: wrongEnd,
    only: ['set-backs'],
    near: 11,
  },
  {
    name: 'a silent watch is believed',
    of: Session,
    method: 'check',
    plant: () => () => {},
    found: wrongEnd,
    only: ['faults', 'silence'],
    near: 2,
  },
  {
    name: 'missed events are not made up for',
    of: UnsentScans,
    method: 'request',
    plant: () => () => {},
    found: wrongEnd,
    only: ['local', 'deaths'],
  },
  {
    name: 'the record forgets what is owed',
    of: UnsentKeys,
    method: 'leastTimestamp',
    plant: () => () => Number.POSITIVE_INFINITY,
    found: wrongEnd,
    only: ['deaths', 'cuts'],
    near: 152,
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
    of: UnsentKeys,
    method: 'markUnsent',
    plant: (markUnsent) =>
      function (key, ...rest) {
        if (this.items.get(key)?.taken === undefined) markUnsent.call(this, key, ...rest)
      },
    found: wrongEnd,
    only: ['faults'],
    near: 84,
  },
  {
    name: 'a host believes what it knew, whatever the home says',
    of: KeySync,
    method: 'fetch',
    plant: () => async () => Number.POSITIVE_INFINITY,
    found: wrongEnd,
    only: ['faults'],
  },
]

/** Plants the bug, and returns a function that removes it. */
export function plant({ of, method, plant: make }: Pick<PlantedBug, 'of' | 'method' | 'plant'>): () => void {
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
