// Checks a history of list appends for strict serializability, by the method of Elle (Kingsbury and Alvaro,
// VLDB 2020). Each key holds a list, and each call appends its own name. The final lists therefore show the
// order of the writes, and each read shows which of them it has seen. The history is strictly serializable if
// the dependencies between the calls, together with their order in real time, have no cycle.

import type { Millis } from '../../../dist/base/units.js'

export type Lists = ReadonlyMap<string, readonly string[]>

export interface Call {
  /** Unique. It is also the element that the call appends. */
  readonly name: string
  readonly begunAt: Millis
  /** Infinity while the outcome is unknown. */
  endedAt: Millis
  outcome: 'ok' | 'refused' | 'unknown'
  /** The lists that the call has read, before its own appends. */
  reads: Lists
  appends: readonly string[]
}

export type HistoryCheck =
  | 'a transaction is torn'
  | 'an acknowledged transaction is lost'
  | 'a refused transaction is seen'
  | 'a transaction took effect twice'
  | 'the history is not serializable'

type Fail = (check: HistoryCheck, text: string) => void

export function checkHistory(calls: readonly Call[], final: Lists, fail: Fail): void {
  const effective = calls.filter((call) => tookEffect(call, final, fail))
  for (const [key, list] of final)
    if (new Set(list).size < list.length)
      fail('a transaction took effect twice', `${key} is ${list.join(' ')}`)
  const cycle = findCycle(dependencies(effective, final, fail))
  if (cycle !== undefined) fail('the history is not serializable', `cycle: ${cycle.join(' -> ')}`)
}

function tookEffect({ name, appends, outcome }: Call, final: Lists, fail: Fail): boolean {
  if (appends.length === 0) return outcome === 'ok'
  const found = appends.filter((key) => final.get(key)?.includes(name))
  if (found.length > 0 && found.length < appends.length)
    fail(
      'a transaction is torn',
      `${name} appended to ${appends.join(' ')}, and is only in ${found.join(' ')}`,
    )
  else if (found.length === 0 && outcome === 'ok') fail('an acknowledged transaction is lost', name)
  else if (found.length > 0 && outcome === 'refused') fail('a refused transaction is seen', name)
  return found.length > 0
}

/** Returns, for each call, the calls that must come after it. */
function dependencies(calls: readonly Call[], final: Lists, fail: Fail): Map<string, Set<string>> {
  const later = new Map(calls.map(({ name }) => [name, new Set<string>()]))
  const order = (first: string | undefined, second: string | undefined) => {
    if (first !== undefined && second !== undefined && first !== second) later.get(first)?.add(second)
  }
  for (const list of final.values()) for (const [at, name] of list.entries()) order(list[at - 1], name)
  for (const { name, reads, endedAt } of calls) {
    for (const [key, read] of reads) {
      const list = final.get(key) ?? []
      if (read.some((element, at) => element !== list[at]))
        fail(
          'the history is not serializable',
          `${name} read ${key} as ${read.join(' ')}, which ends as ${list.join(' ')}`,
        )
      order(read.at(-1), name)
      order(name, list[read.length])
    }
    for (const other of calls) if (endedAt < other.begunAt) order(name, other.name)
  }
  return later
}

function findCycle(later: ReadonlyMap<string, ReadonlySet<string>>): string[] | undefined {
  const done = new Set<string>()
  const path: string[] = []
  const visit = (name: string): string[] | undefined => {
    if (done.has(name)) return undefined
    if (path.includes(name)) return [...path.slice(path.indexOf(name)), name]
    path.push(name)
    for (const next of later.get(name) ?? []) {
      const cycle = visit(next)
      if (cycle !== undefined) return cycle
    }
    done.add(path.pop() as string)
    return undefined
  }
  for (const name of later.keys()) {
    const cycle = visit(name)
    if (cycle !== undefined) return cycle
  }
  return undefined
}
