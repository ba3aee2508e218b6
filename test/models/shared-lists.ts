// A model of a range's read from shared memory (core/indexing/list-reader.ts), for exhaustive search. Each
// step of the node or the reader is a single access to shared memory. Accesses are reordered as far as arm64
// allows.
//
// The list has one entry, which is represented by its position. The node moves it within its piece, and then
// moves it again by rewriting the piece. It then drops the list. Other lists reuse every block that it frees.
// The node may die between any two accesses, and its successor then reuses all blocks.

/** The rules that the search can leave out. */
export const rules = [
  'a write is acknowledged after its change',
  'one lock covers the removal and the addition',
  'a rewrite holds the lock',
  'an atomic load follows the locking store',
  'a dropped list leaves the chain under its lock',
  'a restart changes the lock of the chain',
  'the reader rejects an odd lock',
  'the reader fences its plain loads',
  'the reader checks the lock of the list again',
  'the reader checks the lock of the chain again',
] as const
export type Rule = (typeof rules)[number]
type Keeps = (rule: Rule) => boolean

/**
 * The words of the memory. Each of the two pieces has a count and one slot. `own` is for the reader's fence.
 */
const word = { own: 0, acknowledged: 1, chain: 2, first: 3, lock: 4, piece: 5, a: 6, b: 8 } as const
const initialMemory = [0, 1, 0, word.lock, 0, word.a, 1, 1, 0, 0]
/** An entry of another list. */
const foreign = 9

interface Access {
  readonly isAtomic: boolean
  /** The word, or a function of the values that the thread has loaded. */
  readonly at: number | ((loaded: Loaded) => number | undefined)
  /** A store has a value, and a load may have a name under which its result is kept. */
  readonly value?: (memory: readonly number[]) => number
  readonly name?: Register
}

const registers = [
  'acknowledged',
  'chain',
  'list',
  'lock',
  'piece',
  'count',
  'entry',
  'lock2',
  'chain2',
] as const
type Register = (typeof registers)[number]
type Loaded = Partial<Record<Register, number>>

const store = (at: number, value: number): Access => ({ isAtomic: false, at, value: () => value })
const when = (isKept: boolean, ...accesses: Access[]) => (isKept ? accesses : [])

/** Runs accesses under a sequence lock, as `ListMemory.lock` and `unlock` do. */
function locked(keeps: Keeps, at: number, isLocked: boolean, ...accesses: Access[]): Access[] {
  if (!isLocked) return accesses
  return [
    { isAtomic: true, at, value: (memory) => memory[at] | 1 },
    ...when(keeps('an atomic load follows the locking store'), { isAtomic: true, at }),
    ...accesses,
    { isAtomic: true, at, value: (memory) => memory[at] + 1 },
  ]
}

/**
 * Another list takes the block of this one. Its lock may well reach a value that this list's lock has had.
 */
const reuseOfList = (lock: number) => [
  store(word.lock, lock),
  store(word.a + 1, foreign),
  store(word.b + 1, foreign),
]

function nodeProgram(keeps: Keeps): Access[] {
  const acknowledge = (position: number) => ({ ...store(word.acknowledged, position), isAtomic: true })
  const change = (...accesses: Access[]) => locked(keeps, word.lock, true, ...accesses)
  const removal = [store(word.a, 0)]
  const addition = [store(word.a + 1, 2), store(word.a, 1)]
  const rewrite = [store(word.b + 1, 3), store(word.b, 1), store(word.piece, word.b)]
  return [
    ...when(!keeps('a write is acknowledged after its change'), acknowledge(2)),
    ...(keeps('one lock covers the removal and the addition')
      ? change(...removal, ...addition)
      : [...change(...removal), ...change(...addition)]),
    acknowledge(2),
    ...locked(keeps, word.lock, keeps('a rewrite holds the lock'), ...rewrite),
    acknowledge(3),
    store(word.a + 1, foreign),
    ...locked(
      keeps,
      word.chain,
      keeps('a dropped list leaves the chain under its lock'),
      store(word.first, 0),
    ),
    ...reuseOfList(4),
  ]
}

function successorProgram(keeps: Keeps): Access[] {
  const isLocked = keeps('a restart changes the lock of the chain')
  return [...locked(keeps, word.chain, isLocked, store(word.first, 0)), ...reuseOfList(0)]
}

function readerProgram(keeps: Keeps): Access[] {
  const inList = (at: number) => (loaded: Loaded) => (loaded.list === undefined ? undefined : at)
  return [
    // The read begins after its caller has received an acknowledgement.
    { isAtomic: true, at: word.acknowledged, name: 'acknowledged' },
    { isAtomic: true, at: word.chain, name: 'chain' },
    { isAtomic: false, at: word.first, name: 'list' },
    { isAtomic: true, at: inList(word.lock), name: 'lock' },
    { isAtomic: false, at: inList(word.piece), name: 'piece' },
    { isAtomic: false, at: ({ piece }) => piece, name: 'count' },
    { isAtomic: false, at: ({ piece }) => piece && piece + 1, name: 'entry' },
    ...when(keeps('the reader fences its plain loads'), { ...store(word.own, 0), isAtomic: true }),
    { isAtomic: true, at: inList(word.lock), name: 'lock2' },
    { isAtomic: true, at: word.chain, name: 'chain2' },
  ]
}

/** Returns the position that a finished read has found, 0 for an empty page, or undefined if it gave up. */
function resultOf(loaded: Required<Loaded>, keeps: Keeps): number | undefined {
  const { chain, list, lock, count, entry, lock2, chain2 } = loaded
  if (list === 0 || (keeps('the reader rejects an odd lock') && ((chain | lock) & 1) === 1)) return undefined
  if (keeps('the reader checks the lock of the list again') && lock2 !== lock) return undefined
  if (keeps('the reader checks the lock of the chain again') && chain2 !== chain) return undefined
  return count === 0 ? 0 : entry
}

function violationOf(result: number, acknowledged: number): string | undefined {
  if (result === 0) return 'the moved entry is missing'
  if (result === foreign) return 'the page has an entry of another list'
  return result < acknowledged ? 'the page misses an acknowledged write' : undefined
}

/** Whether arm64 completes `earlier` before `later`. */
function isOrdered(earlier: Access, later: Access): boolean {
  const isAcquire = earlier.isAtomic && earlier.value === undefined
  const isRelease = later.isAtomic && later.value !== undefined
  return isAcquire || isRelease || (earlier.isAtomic && later.isAtomic) || earlier.at === later.at
}

interface State {
  readonly memory: readonly number[]
  readonly loaded: Loaded
  /** The accesses that each thread has completed, one bit for each. */
  readonly node: number
  readonly reader: number
  readonly hasRestarted: boolean
}

/** Returns the states after each access that the thread may complete next. */
function stepsOf(state: State, thread: 'node' | 'reader', program: readonly Access[]): State[] {
  const pending = program
    .map((access, at) => ({ access, bit: 1 << at }))
    .filter(({ bit }) => !(state[thread] & bit))
  return pending.flatMap(({ access, bit }, place) => {
    const at = typeof access.at === 'number' ? access.at : access.at(state.loaded)
    if (at === undefined || pending.slice(0, place).some((earlier) => isOrdered(earlier.access, access)))
      return []
    const memory = access.value ? state.memory.with(at, access.value(state.memory)) : state.memory
    const loaded = access.name ? { ...state.loaded, [access.name]: memory[at] } : state.loaded
    return { ...state, memory, loaded, [thread]: state[thread] | bit }
  })
}

export interface Searched {
  readonly states: number
  /** The positions that a read returned in some state. */
  readonly results: ReadonlySet<number>
  readonly violation: string | undefined
}

/** Visits every reachable state, or stops at the first violation. */
export function search(leftOut?: Rule): Searched {
  const keeps: Keeps = (rule) => rule !== leftOut
  const [node, successor, reader] = [nodeProgram(keeps), successorProgram(keeps), readerProgram(keeps)]
  const open: State[] = [{ memory: initialMemory, loaded: {}, node: 0, reader: 0, hasRestarted: false }]
  const visited = new Set<string>()
  const results = new Set<number>()
  for (let state = open.pop(); state !== undefined; state = open.pop()) {
    if (state.reader === 2 ** reader.length - 1) {
      const loaded = state.loaded as Required<Loaded>
      const result = resultOf(loaded, keeps)
      if (result === undefined) continue
      results.add(result)
      const violation = violationOf(result, loaded.acknowledged)
      if (violation !== undefined) return { states: visited.size, results, violation }
      continue
    }
    const reads = stepsOf(state, 'reader', reader)
    if (reads.length === 0) return { states: visited.size, results, violation: 'the reader is blocked' }
    const writes = stepsOf(state, 'node', state.hasRestarted ? successor : node)
    const restarts = state.hasRestarted ? [] : [{ ...state, node: 0, hasRestarted: true }]
    for (const next of [...reads, ...writes, ...restarts]) {
      const values = registers.map((register) => next.loaded[register] ?? '-')
      const name = `${next.memory.join('')} ${values.join('')} ${next.node} ${next.hasRestarted} ${next.reader}`
      if (!visited.has(name)) open.push(next)
      visited.add(name)
    }
  }
  return { states: visited.size, results, violation: undefined }
}
