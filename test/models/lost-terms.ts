// A model of a write whose decider is replaced (docs/internals/coordination.md), for exhaustive search. It
// has one exact key, three replicas with w = 2, and three terms. Node 0 may carry out the write in the first
// term. Nodes 1 and 2 take over at any moment, other clients read and write, and every copy may arrive at any
// time or never. The outcome comes from the product's own `outcomeOf`.

import { outcomeOf } from '../../dist/core/versions/lineage.js'

/** The rules that the search can leave out, to show that each one is needed. */
export const rules = [
  'a hidden write is not sent again',
  'an inquiry gives an inherited version a new timestamp',
  'an inquiry waits for w replicas',
  'an inquiry counts only within its term',
  'a write counts as never started only if the word was not raised',
] as const
export type Rule = (typeof rules)[number]

interface Version {
  readonly dot: number
  readonly stamp: number
  /** Whether the value reflects the write. The protocol never reads this field. */
  readonly hasWrite: boolean
}

interface State {
  /** The ownership word: the decider, and the last timestamp. */
  readonly decider: number
  readonly word: number
  readonly since: number
  /** The word at which the first term ended. */
  readonly endedAt: number
  readonly replicas: readonly Version[]
  readonly sent: readonly Version[]
  readonly inherited: Version | undefined
  readonly requestsLeft: number
  readonly write: { readonly stamp: number; readonly parent: number } | undefined
  readonly inquiry: { readonly decider: number; readonly stamp: number; readonly found: Version } | undefined
  readonly outcome: 'won' | 'lost' | 'hidden' | 'never started' | undefined
}

type Keeps = (rule: Rule) => boolean

const absent: Version = { dot: 0, stamp: 0, hasWrite: false }
/** The word that the gateway reads before it sends the write. */
const firstWord = 2

function start(stored: Version): State {
  return {
    ...{ decider: 0, word: firstWord, since: firstWord, endedAt: 0, requestsLeft: 2 },
    ...{ replicas: [stored, stored, stored], sent: [] },
    ...{ inherited: undefined, write: undefined, inquiry: undefined, outcome: undefined },
  }
}

const later = (a: Version, b: Version) => (b.stamp > a.stamp ? b : a)

/** The decider replaces `local`. A version without a dot is new, as is the tombstone for an absent key. */
function store(state: State, local: Version, dot: number, hasWrite = local.hasWrite): State {
  const word = state.word + 1
  const version = { dot: dot || word, stamp: word, hasWrite }
  const inherited = local.stamp < state.since ? local : state.inherited
  const replicas = state.replicas.with(state.decider, version)
  return { ...state, word, inherited, replicas, sent: [...state.sent, version] }
}

/** The requests that the decider can handle after a read has found `local`. */
function* decisions(state: State, local: Version, keeps: Keeps): Generator<State> {
  const { decider, write, requestsLeft } = state
  const isInherited = local.stamp < state.since
  if (decider === 0 && write === undefined)
    yield { ...store(state, local, 0, true), write: { stamp: state.word + 1, parent: local.dot } }
  if (requestsLeft > 0) {
    yield { ...store(state, local, 0), requestsLeft: requestsLeft - 1 }
    if (isInherited) yield { ...store(state, local, local.dot), requestsLeft: requestsLeft - 1 }
  }
  if (
    decider === 0 ||
    write === undefined ||
    state.outcome !== undefined ||
    state.inquiry?.decider === decider
  )
    return
  const renews = isInherited && keeps('an inquiry gives an inherited version a new timestamp')
  const next = renews ? store(state, local, local.dot) : state
  // The decider may have forgotten the version that it inherited.
  for (const found of isInherited ? [local] : [local, state.inherited as Version])
    yield { ...next, inquiry: { decider, stamp: renews ? next.word : local.stamp, found } }
}

function conclusion(state: State, keeps: Keeps): State['outcome'] {
  const { decider, endedAt, write, inquiry, replicas } = state
  if (decider === 0) return undefined
  if (endedAt === firstWord || !keeps('a write counts as never started only if the word was not raised'))
    return 'never started'
  if (write === undefined || inquiry === undefined) return undefined
  const copies = replicas.filter(({ stamp }) => stamp >= inquiry.stamp).length
  if (copies < 2 && keeps('an inquiry waits for w replicas')) return undefined
  if (inquiry.decider !== decider && keeps('an inquiry counts only within its term')) return undefined
  const clockOf = (counter: number) => (counter === 0 ? [] : [{ actor: 1, counter, time: 0 }])
  const { stamp, parent } = write
  const outcome = outcomeOf(
    { dot: { actor: 1, counter: stamp }, stamp, termUntil: endedAt, parent: clockOf(parent)[0] },
    { clock: clockOf(inquiry.found.dot), stamp: inquiry.found.stamp },
  )
  return outcome === 'hidden' && !keeps('a hidden write is not sent again') ? 'lost' : outcome
}

function* successors(state: State, keeps: Keeps): Generator<State> {
  const { decider, word, replicas } = state
  if (decider < 2) {
    const endedAt = state.endedAt || word
    yield { ...state, decider: decider + 1, word: word + 1, since: word + 1, endedAt, inherited: undefined }
  }
  for (const [node, stored] of replicas.entries()) {
    for (const version of state.sent)
      if (version.stamp > stored.stamp) yield { ...state, replicas: replicas.with(node, version) }
    if (node !== decider) yield* decisions(state, later(replicas[decider] as Version, stored), keeps)
  }
  const outcome = state.outcome === undefined ? conclusion(state, keeps) : undefined
  if (outcome !== undefined) yield { ...state, outcome, inquiry: undefined }
}

/** Once the outcome is known, every read of two replicas must agree with it forever. */
function violationIn({ outcome, replicas }: State): string | undefined {
  if (outcome === undefined || outcome === 'hidden') return undefined
  const reads = replicas.map((stored, node) => later(stored, replicas[(node + 1) % 3] as Version))
  if (reads.every(({ hasWrite }) => hasWrite === (outcome === 'won'))) return undefined
  return outcome === 'won' ? 'an acknowledged write is lost' : 'an applied write is sent again'
}

/** Visits every reachable state, or stops at the first violation. */
export function search(leftOut?: Rule) {
  const queue = [start(absent), start({ dot: 1, stamp: 1, hasWrite: false })]
  const visited = new Set<string>()
  const outcomes = new Set<string>()
  for (const state of queue) {
    const violation = violationIn(state)
    if (violation !== undefined) return { outcomes, violation }
    if (state.outcome !== undefined) outcomes.add(state.outcome)
    for (const next of successors(state, (rule) => rule !== leftOut)) {
      const name = JSON.stringify(next)
      if (!visited.has(name)) queue.push(next)
      visited.add(name)
    }
  }
  return { outcomes, violation: undefined }
}
