// A model of exact gets from shared memory (docs/internals/shared-reads.md), for exhaustive search. It has
// one key, three replicas with w = 2, and one reader. Each step of the reader or a decider is a single access
// to shared memory or the clock, so the search covers interleavings within a turn, which the simulator cannot
// produce. A version is its timestamp.
//
// Node 0 decides one write in the first term. The scenarios add the following:
// - 'crash': node 0 may crash, and node 1 may take over and write another key of the same stripe.
// - 'overwrite': node 1 may take over and write this key.
// - 'restart': the stored versions are older than the term, and repairs spread an unacknowledged one.

export type Scenario = 'crash' | 'overwrite' | 'restart'

/** The rules that the search can leave out, with the scenario that shows why each one is needed. */
export const scenarioOf = {
  'the stripe is settled': 'crash',
  'the stripe is opened before the word is raised': 'crash',
  'the stripe is loaded before the replicas are read': 'crash',
  'the stripe is loaded before the start of the term': 'crash',
  'a term settles only a stripe that it has opened': 'overwrite',
  'a failed write keeps its stripe open': 'crash',
  'the version is not newer than the word': 'crash',
  'the decider checks the deadline after raising the word': 'crash',
  'an older version waits for stray copies': 'crash',
  'the clock is read before the replicas': 'crash',
  'a term publishes its strays before its start': 'crash',
  'an older version is on all replicas': 'restart',
  'an older version is fsynced': 'restart',
  'the fsyncs are checked after the replicas are read': 'restart',
} as const satisfies Record<string, Scenario>
export type Rule = keyof typeof scenarioOf
export const rules = Object.keys(scenarioOf) as Rule[]

const nodes = [0, 1, 2] as const
const w = 2
/** The versions from before a restart. */
export const acknowledged = 1
export const leftover = 2
/** The start of the first term. Except in 'restart', all replicas hold a version with this timestamp. */
export const initial = 3
const allSynced = 9

interface State {
  /** The ownership word, reduced to its timestamp, which is unique. */
  word: number
  /** The start of the term that has opened the stripe, or 0. */
  stripe: number
  since: number
  /** Whether `strayUntil` is published, and whether the clock has passed it. */
  hasStrays: boolean
  areStraysOver: boolean
  /** Copies by node. A crash resets a node's memory to its disk. */
  memory: number[]
  disk: number[]
  /** The lowest timestamp that each node has stored since its last fsync. */
  unsynced: number[]
  /** The nodes to which a copy of the write is in flight. */
  inFlight: number[]
  /** The position of each decider in its program. */
  writer: number
  successor: number
  /** The timestamp of the first decider's write, once the word was raised. */
  written: number
  /** The write ends for its client with an acknowledgement, a failure or a timeout. */
  hasEnded: boolean
  mayCrash: boolean
  reader: Reader
}

interface Reader {
  step: number
  /** Whether the write had ended when the read began. */
  isAfterWrite: boolean
  word: number
  stripe: number
  since: number
  hasStrays: boolean
  isSynced: boolean
  /** The lowest and highest version found, and the number of replicas with the highest. */
  lowest: number
  highest: number
  holders: number
  /** The version that the get returned; 0 while it has returned none. */
  result: number
}

type Change = Partial<State>
type Keeps = (rule: Rule) => boolean
/** One step of a decider, with its possible effects. It goes on to the next step unless it says otherwise. */
type Action = (state: State) => Change[]

const done = -1
const unread: Reader = {
  ...{ step: 0, isAfterWrite: false, word: 0, stripe: 0, since: 0, hasStrays: false, isSynced: true },
  ...{ lowest: allSynced, highest: 0, holders: 0, result: 0 },
}

function start(scenario: Scenario): State {
  const isRestart = scenario === 'restart'
  const stored = isRestart ? [leftover, acknowledged, acknowledged] : nodes.map(() => initial)
  return {
    ...{ word: initial, stripe: 0, since: initial, hasStrays: false, areStraysOver: false },
    ...{ memory: stored, disk: stored, unsynced: nodes.map(() => allSynced), inFlight: [] },
    ...{ writer: 0, successor: isRestart ? done : 0, written: 0, hasEnded: false },
    ...{ mayCrash: scenario === 'crash', reader: unread },
  }
}

function durableCopies({ disk }: State, version: number): number {
  return disk.filter((each) => each >= version).length
}

function store({ memory, unsynced }: State, at: readonly number[], version: number): Change {
  const isReplaced = (node: number) => at.includes(node) && (memory[node] as number) < version
  return {
    memory: memory.map((copy, node) => (isReplaced(node) ? version : copy)),
    unsynced: unsynced.map((stamp, node) => (isReplaced(node) ? Math.min(stamp, version) : stamp)),
  }
}

function settle({ stripe }: State, since: number, keeps: Keeps): Change {
  return stripe === since || !keeps('a term settles only a stripe that it has opened') ? { stripe: 0 } : {}
}

/** The steps after `sendsAt` belong to later turns. The last one settles the stripe. */
const sendsAt = 4
const settlesAt = 6

function writerProgram(keeps: Keeps): Action[] {
  const begin: Action = ({ hasEnded }) => [hasEnded ? { writer: done } : {}]
  const open: Action = ({ stripe }) => [{ stripe: Math.max(stripe, initial) }]
  const raise: Action = ({ word }) => [
    word === initial ? { word: word + 1, written: word + 1 } : { writer: settlesAt },
  ]
  const check: Action = ({ hasEnded }) => [
    hasEnded && keeps('the decider checks the deadline after raising the word') ? { writer: settlesAt } : {},
  ]
  const send: Action = (state) => [{ ...store(state, [0], state.written), inFlight: [1, 2] }]
  const end: Action = (state) => {
    const { written, word } = state
    const writer = keeps('a failed write keeps its stripe open') ? done : settlesAt
    const failure = { writer, hasEnded: true }
    const isKept = durableCopies(state, written) >= w && word === written
    return isKept ? [failure, { hasEnded: true }] : [failure]
  }
  const first = keeps('the stripe is opened before the word is raised')
    ? [open, raise, check]
    : [raise, check, open]
  return [begin, ...first, send, end, (state) => [{ ...settle(state, initial, keeps), writer: done }]]
}

/** The successor's write reaches all replicas at once, because the first write covers the other cases. */
function successorProgram(scenario: Scenario, keeps: Keeps): Action[] {
  const strays: Action = () => [{ hasStrays: true }]
  const since: Action = ({ word }) => [{ since: word }]
  return [
    ({ word }) => [{ word: word + 1 }],
    ...(keeps('a term publishes its strays before its start') ? [strays, since] : [since, strays]),
    (state) => [{ stripe: state.since }],
    (state) => [
      { word: state.word + 1, ...(scenario === 'overwrite' && store(state, nodes, state.word + 1)) },
    ],
    (state) => {
      const isOpen = state.memory.includes(state.word) && durableCopies(state, state.word) < w
      return isOpen ? [] : [{ ...settle(state, state.since, keeps), successor: done }]
    },
  ]
}

/** Time passes, copies arrive or expire, disks are synced, and the first decider crashes once. */
function environmentChanges(state: State): Change[] {
  const { memory, disk, unsynced, inFlight, written, hasEnded, writer } = state
  const changes: Change[] = []
  if (!hasEnded) changes.push({ hasEnded: true })
  // A node that hangs in one turn for this long counts as slow, and nobody reads its memory.
  const isInTurn = writer > 0 && writer <= sendsAt
  if (state.hasStrays && !state.areStraysOver && !isInTurn)
    changes.push({ areStraysOver: true, inFlight: [] })
  for (const node of inFlight)
    changes.push({ inFlight: inFlight.filter((each) => each !== node), ...store(state, [node], written) })
  for (const node of nodes) {
    if (memory[node] === acknowledged) changes.push(store(state, [node], leftover))
    if (unsynced[node] !== allSynced)
      changes.push({
        disk: disk.with(node, memory[node] as number),
        unsynced: unsynced.with(node, allSynced),
      })
  }
  if (state.mayCrash) {
    const restored = { memory: memory.with(0, disk[0] as number), unsynced: unsynced.with(0, allSynced) }
    changes.push({ ...restored, mayCrash: false, writer: done, hasEnded: true })
  }
  return changes
}

/** One access of a get. It returns undefined if the get must ask the decider instead. */
type Access = (state: State, reader: Reader) => Partial<Reader> | undefined

function readerProgram(keeps: Keeps): Access[] {
  const loadWord: Access = ({ word, hasEnded }) => ({ word, isAfterWrite: hasEnded })
  const loadStripe: Access = ({ stripe }) => ({ stripe })
  const loadSince: Access = ({ since }) => ({ since })
  const loadTerm: Access[] = [
    ...(keeps('the stripe is loaded before the start of the term')
      ? [loadStripe, loadSince]
      : [loadSince, loadStripe]),
    ({ hasStrays }, { stripe, since }) =>
      stripe >= since && keeps('the stripe is settled') ? undefined : { hasStrays, stripe: 0 },
  ]
  const readClock: Access = ({ areStraysOver }, { hasStrays }) => ({ hasStrays: hasStrays && !areStraysOver })
  const readReplicas = nodes.map(
    (node): Access =>
      ({ memory }, { lowest, highest, holders }) => {
        const copy = memory[node] as number
        const count = copy > highest ? 1 : copy === highest ? holders + 1 : holders
        return { lowest: Math.min(lowest, copy), highest: Math.max(highest, copy), holders: count }
      },
  )
  // Before the replicas are read, the check can only ask whether anything is unsynced.
  const checkSyncs: Access = ({ unsynced }, { highest }) => ({
    isSynced: unsynced.every((stamp) => stamp > (highest || allSynced - 1)),
  })
  const checksLast = keeps('the fsyncs are checked after the replicas are read')
  const conclude: Access = (state, reader) => {
    const result = resultOf({ ...reader, ...(checksLast && checkSyncs(state, reader)) }, keeps)
    return result === undefined
      ? undefined
      : { ...unread, step: done, isAfterWrite: reader.isAfterWrite, result }
  }
  const read = checksLast ? readReplicas : [checkSyncs, ...readReplicas]
  if (!keeps('the stripe is loaded before the replicas are read'))
    return [loadWord, ...read, ...loadTerm, readClock, conclude]
  if (!keeps('the clock is read before the replicas'))
    return [loadWord, ...loadTerm, ...read, readClock, conclude]
  return [loadWord, ...loadTerm, readClock, ...read, conclude]
}

function resultOf(reader: Reader, keeps: Keeps): number | undefined {
  const { lowest, highest, holders, word, since, hasStrays, isSynced } = reader
  if (highest > word && keeps('the version is not newer than the word')) return undefined
  if (highest >= since) return holders >= w ? highest : undefined
  if (hasStrays && keeps('an older version waits for stray copies')) return undefined
  if (!isSynced && keeps('an older version is fsynced')) return undefined
  if (lowest === highest) return highest
  if (keeps('an older version is on all replicas')) return undefined
  return holders >= w ? highest : lowest
}

/** Checks a get that has returned against every later state, since any later decider may read any replica. */
function violationIn(state: State): string | undefined {
  const { result, isAfterWrite } = state.reader
  if (result === 0) return undefined
  if (durableCopies(state, result) < w) return 'the get returned a version that is not durable'
  if (result < leftover) return 'the get missed a write from before the restart'
  const mayWin = state.inFlight.length > 0 || state.memory.includes(state.written)
  if (!isAfterWrite || !mayWin || state.written <= result) return undefined
  return 'the get missed a write that had ended before it began'
}

/** Identifies a state, with one character for each of its numbers. */
function nameOf(state: State): string {
  const codes: number[] = []
  for (const value of [...Object.values(state), ...Object.values(state.reader)]) {
    if (Array.isArray(value)) codes.push(value.length, ...value)
    else if (typeof value !== 'object') codes.push(Number(value) - done)
  }
  return String.fromCharCode(...codes)
}

export interface Searched {
  readonly states: number
  /** The versions that a get returned in some state. */
  readonly results: ReadonlySet<number>
  /** The versions that a get returned although they were older than the term that it had found. */
  readonly older: ReadonlySet<number>
  readonly violation: string | undefined
}

/** Visits every reachable state, or stops at the first violation. */
export function search(scenario: Scenario, leftOut?: Rule): Searched {
  const keeps: Keeps = (rule) => rule !== leftOut
  const programs = { writer: writerProgram(keeps), successor: successorProgram(scenario, keeps) }
  const accesses = readerProgram(keeps)
  const open = [start(scenario)]
  const visited = new Set<string>()
  const results = new Set<number>()
  const older = new Set<number>()
  const visit = (state: State) => {
    const name = nameOf(state)
    if (!visited.has(name)) open.push(state)
    visited.add(name)
  }
  for (let state = open.pop(); state !== undefined; state = open.pop()) {
    const violation = violationIn(state)
    if (violation !== undefined) return { states: visited.size, results, older, violation }
    for (const decider of ['writer', 'successor'] as const)
      for (const change of programs[decider][state[decider]]?.(state) ?? [])
        visit({ ...state, [decider]: state[decider] + 1, ...change })
    for (const change of environmentChanges(state)) visit({ ...state, ...change })
    const { reader } = state
    const found = accesses[reader.step]?.(state, reader)
    if (found === undefined) continue
    if (found.result) results.add(found.result)
    if (found.result && found.result < reader.since) older.add(found.result)
    visit({ ...state, reader: { ...reader, step: reader.step + 1, ...found } })
  }
  return { states: visited.size, results, older, violation: undefined }
}
