// Assembles the background tasks of a node, which the dispatcher runs after each turn.

import type { Key, Millis } from '../../base/units.js'
import type { Accounts } from '../accounts/accounts.js'
import { Census } from '../accounts/census.js'
import type { Journal } from '../commit/journal.js'
import { RowCensus } from '../derived/row-census.js'
import { ListMaker } from '../lists/list-maker.js'
import { ListMemory } from '../lists/list-memory.js'
import type { ListReader } from '../lists/list-reader.js'
import type { Lists } from '../lists/lists.js'
import type { DispatcherPorts, DispatcherStorage } from '../ports.js'
import type { DispatcherTurn } from '../turn.js'
import type { Admission } from './admission.js'
import { Drops } from './drops.js'
import type { Walks } from './walks.js'
import { Warming } from './warming.js'

/** A node's background task, which does a little work after each turn. */
export interface Task {
  /** Returns when the task next needs a turn if no message arrives, or undefined if it never does. */
  nextDue(): Millis | undefined
  /** `queued` is the number of waiting messages. */
  pump(now: Millis, queued: number): void
}

export interface TaskParts {
  readonly journal: Journal
  readonly turn: DispatcherTurn
  readonly admission: Admission
  readonly accounts: Accounts
  readonly walks: Walks
  readonly lists: Lists
  readonly reader: ListReader
  readonly hashOf: (key: Key) => number
}

/** Returns the tasks in the order in which they run. */
export function createTasks(ports: DispatcherPorts, storage: DispatcherStorage, parts: TaskParts): Task[] {
  const { journal, turn, admission, accounts, walks, lists, reader, hashOf } = parts
  const { generations } = ports
  const warming = new Warming(ports, storage, journal, hashOf, admission, () => walks.isListing)
  const drops =
    generations && new Drops(ports, storage, { journal, turn, admission, accounts, hashOf, generations })
  const census = new Census(ports, accounts, walks, hashOf, warming)
  const listMaker = new ListMaker(ports, storage, { lists, journal, admission, hashOf })
  journal.followers.push(listMaker)
  const listMemory = new ListMemory(ports, storage, {
    lists,
    journal,
    reader,
  })
  const { store, derived } = storage
  const mayRun = () => warming.isOver && !journal.isEnding
  const rowCensus = derived && new RowCensus(ports, { store, derived, admission, hashOf, mayRun })
  return [warming, drops, census, rowCensus, lists, listMaker, listMemory].filter(
    (task) => task !== undefined,
  )
}
