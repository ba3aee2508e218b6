// A model of exact gets from shared memory (docs/internals/shared-reads.md), for exhaustive search. It has
// one key, three replicas with w = 2, one write and one reader. Each step is a single access to shared memory
// or the clock, so the search covers interleavings within a turn, which the simulator cannot produce.
//
// Node 0 decides in the first term, and node 1 may take over at any moment. A version is its timestamp.

/** The rules that the search can leave out, to show that each one is needed. */
export const rules = [
  'the term is settled',
  'the settled word is loaded before the replicas are read',
  'the version is not older than the term',
  'the version is not newer than the word',
  'the decider checks the deadline after raising the word',
  'a failed write keeps the term unsettled',
] as const
export type Rule = (typeof rules)[number]

const nodes = [0, 1, 2] as const
const w = 2
/** The timestamp of the first term, and of the version that all replicas hold at the start. */
const initial = 1

interface State {
  /** The ownership word, reduced to its timestamp, which is unique. */
  word: number
  settled: number
  since: number
  /** Copies by node. A crash resets a node's memory to its disk. */
  memory: number[]
  disk: number[]
  /** The nodes to which a copy of the write is in flight. */
  inFlight: number[]
  writer: 'queued' | 'begun' | 'raised' | 'checked' | 'sent' | 'answered' | 'gone'
  /** The timestamp of the write, once the word was raised. */
  written: number
  /** What the writing client knows. After a timeout or failure the write is indeterminate. */
  outcome: 'open' | 'acknowledged' | 'indeterminate'
  isPastDeadline: boolean
  hasCrashed: boolean
  successor: 'none' | 'taken' | 'published' | 'settled'
  takenAt: number
  reader: Reader
}

interface Reader {
  step: number
  /** The outcome of the write when the read began. */
  outcome: State['outcome']
  word: number
  since: number
  copies: number[]
  /** The version that the get returned; 0 while it has returned none. */
  result: number
}

type Step = (next: State) => void
type Keeps = (rule: Rule) => boolean

function start(): State {
  return {
    word: initial,
    settled: initial,
    since: initial,
    memory: nodes.map(() => initial),
    disk: nodes.map(() => initial),
    inFlight: [],
    writer: 'queued',
    written: 0,
    outcome: 'open',
    isPastDeadline: false,
    hasCrashed: false,
    successor: 'none',
    takenAt: 0,
    reader: { step: 0, outcome: 'open', word: 0, since: 0, copies: [], result: 0 },
  }
}

const set =
  (changes: Partial<State>): Step =>
  (next) =>
    Object.assign(next, changes)

function durableCopies({ disk }: State, version: number): number {
  return disk.filter((each) => each >= version).length
}

function writerSteps(state: State, keeps: Keeps): Step[] {
  const { writer, word, written, outcome, isPastDeadline } = state
  switch (writer) {
    case 'queued':
      return [set({ writer: isPastDeadline ? 'gone' : 'begun' })]
    case 'begun':
      return [
        set(word === initial ? { writer: 'raised', word: word + 1, written: word + 1 } : { writer: 'gone' }),
      ]
    case 'raised': {
      const gaveUp = isPastDeadline && keeps('the decider checks the deadline after raising the word')
      return [set({ writer: gaveUp ? 'answered' : 'checked' })]
    }
    case 'checked':
      return [set({ writer: 'sent', memory: state.memory.with(0, written), inFlight: [1, 2] })]
    case 'sent': {
      const ending = (how: State['outcome']) => (outcome === 'open' ? how : outcome)
      const stillSettles = !keeps('a failed write keeps the term unsettled')
      const fail = set({ writer: stillSettles ? 'answered' : 'gone', outcome: ending('indeterminate') })
      const isKept = durableCopies(state, written) >= w && word === written
      return isKept ? [fail, set({ writer: 'answered', outcome: ending('acknowledged') })] : [fail]
    }
    case 'answered':
      return [set({ writer: 'gone', settled: written })]
    case 'gone':
      return []
  }
}

function successorSteps({ successor, word, takenAt, since }: State): Step[] {
  if (successor === 'none') return [set({ successor: 'taken', word: word + 1, takenAt: word + 1 })]
  if (successor === 'taken') return [set({ successor: 'published', since: Math.max(since, takenAt) })]
  return successor === 'published' ? [set({ successor: 'settled', settled: takenAt })] : []
}

/** Time passes, copies arrive or are lost, disks are synced, and the first decider crashes once. */
function environmentSteps(state: State): Step[] {
  const { memory, disk, inFlight, written, outcome } = state
  const steps: Step[] = []
  const indeterminate = outcome === 'open' ? 'indeterminate' : outcome
  if (!state.isPastDeadline) steps.push(set({ isPastDeadline: true, outcome: indeterminate }))
  for (const node of inFlight) {
    const rest = inFlight.filter((each) => each !== node)
    steps.push(set({ inFlight: rest }), set({ inFlight: rest, memory: memory.with(node, written) }))
  }
  for (const node of nodes)
    if (disk[node] !== memory[node]) steps.push(set({ disk: disk.with(node, memory[node] as number) }))
  if (!state.hasCrashed) {
    const restored = memory.with(0, disk[0] as number)
    steps.push(set({ hasCrashed: true, writer: 'gone', memory: restored, outcome: indeterminate }))
  }
  return steps
}

/** The accesses of a get, in order. An access returns false if the get must ask the decider instead. */
function readerProgram(keeps: Keeps): ((state: State, reader: Reader) => unknown)[] {
  const loadWord = ({ word, outcome }: State, reader: Reader) => Object.assign(reader, { word, outcome })
  const loadTerm = [
    ({ settled }: State, { word }: Reader) => settled === word || !keeps('the term is settled'),
    ({ since }: State, reader: Reader) => Object.assign(reader, { since }),
  ]
  const readReplicas = nodes.map(
    (node) =>
      ({ memory }: State, reader: Reader) =>
        reader.copies.push(memory[node] as number),
  )
  const conclude = (_state: State, reader: Reader) => {
    const version = Math.max(...reader.copies)
    if (reader.copies.filter((copy) => copy === version).length < w) return false
    if (version < reader.since && keeps('the version is not older than the term')) return false
    if (version > reader.word && keeps('the version is not newer than the word')) return false
    return Object.assign(reader, { result: version, word: 0, since: 0, copies: [] })
  }
  return keeps('the settled word is loaded before the replicas are read')
    ? [loadWord, ...loadTerm, ...readReplicas, conclude]
    : [loadWord, ...readReplicas, ...loadTerm, conclude]
}

/** Checks a get that has returned against every later state, since any later decider may read any replica. */
function violationIn(state: State): string | undefined {
  const { result, outcome } = state.reader
  if (result === 0) return undefined
  if (durableCopies(state, result) < w) return 'the get returned a version that is not durable'
  const laterExists = state.inFlight.length > 0 || state.memory.some((copy) => copy > result)
  if (outcome === 'open' || !laterExists || state.written <= result) return undefined
  return `the get missed an ${outcome} write that had ended before it began`
}

export interface Searched {
  readonly states: number
  /** The versions that a get returned in some state. */
  readonly results: ReadonlySet<number>
  readonly violation: string | undefined
}

/** Visits every reachable state, or stops at the first violation. */
export function search(leftOut?: Rule): Searched {
  const keeps: Keeps = (rule) => rule !== leftOut
  const program = readerProgram(keeps)
  const queue = [start()]
  const visited = new Set<string>()
  const results = new Set<number>()
  const visit = (state: State) => {
    const name = JSON.stringify(state)
    if (!visited.has(name)) queue.push(state)
    visited.add(name)
  }
  for (const state of queue) {
    const violation = violationIn(state)
    if (violation !== undefined) return { states: visited.size, results, violation }
    const { reader } = state
    if (reader.result !== 0) results.add(reader.result)
    for (const step of [...writerSteps(state, keeps), ...successorSteps(state), ...environmentSteps(state)]) {
      const next = { ...state }
      step(next)
      visit(next)
    }
    const access = program[reader.step]
    const advanced = { ...reader, step: reader.step + 1, copies: [...reader.copies] }
    if (access !== undefined && access(state, advanced) !== false) visit({ ...state, reader: advanced })
  }
  return { states: visited.size, results, violation: undefined }
}
