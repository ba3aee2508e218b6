// Exact buckets promise that each key is a register: there is an order of all its requests, within the times at which they were open,
// in which one after the other would have had these answers (linearizability; Herlihy and Wing, 1990). A write that ended as indeterminate
// may be missing in that order, but it does not come later than a request that began after its end. This file records the requests for
// exact keys, and searches for such an order.

import type { ClientMessage } from '../../core/protocol/envelope.js'
import type { Context } from '../../core/versions/object.js'

export interface ExactRequest {
  readonly isRead: boolean
  readonly isDelete: boolean
  readonly condition: 'none' | 'absent' | 'unchanged'
  /** For `unchanged`: the value that must be stored. */
  readonly expected: string
  /** Of the write, or of the value that the read has found; '' for no value. */
  id: string
  readonly begun: number
  /** Infinity while there is no answer. */
  ended: number
  /** unknown: a write without an answer, or an indeterminate one. undone: refused for a reason that says nothing about the key. */
  result: 'unknown' | 'done' | 'condition-failed' | 'undone'
}

/** What a client has seen of a key last. */
export interface ExactSeen {
  readonly id: string
  readonly context: Context | undefined
}

/** Beyond that a search could take too long. */
const requestsMax = 30

export class ExactHistories {
  private readonly requests = new Map<string, ExactRequest[]>()
  private readonly seen = new Map<string, ExactSeen>()
  private moment = 0

  get keys(): readonly string[] {
    return [...this.requests.keys()]
  }

  /** True when no further request of this key can be checked. */
  isFull(key: string): boolean {
    return (this.requests.get(key)?.length ?? 0) >= requestsMax
  }

  seenBy(client: number, key: string): ExactSeen | undefined {
    return this.seen.get(`${client} ${key}`)
  }

  begin(key: string, wanted: Partial<ExactRequest>): ExactRequest {
    const request: ExactRequest = {
      isRead: false,
      isDelete: false,
      condition: 'none',
      expected: '',
      id: '',
      ...wanted,
      begun: ++this.moment,
      ended: Number.POSITIVE_INFINITY,
      result: 'unknown',
    }
    const all = this.requests.get(key)
    if (all === undefined) this.requests.set(key, [request])
    else all.push(request)
    return request
  }

  /** `fate`: of the write, by the table of errors. */
  end(request: ExactRequest, answer: ClientMessage, fate: 'ok' | 'refused' | 'unknown'): void {
    const isConditionFailed = 'code' in answer && answer.code === 'condition-failed'
    request.ended = ++this.moment
    if (fate !== 'unknown')
      request.result = fate === 'ok' ? 'done' : isConditionFailed ? 'condition-failed' : 'undone'
  }

  noteSeen(client: number, key: string, seen: ExactSeen): void {
    this.seen.set(`${client} ${key}`, seen)
  }

  /** The requests of a key that have no order, as text; undefined when there is one. */
  problemOf(key: string): string | undefined {
    const all = this.requests.get(key) ?? []
    return isLinearizable(all) ? undefined : `${key}: ${all.map(describe).join('; ')}`
  }
}

function describe({ isRead, isDelete, condition, expected, id, begun, ended, result }: ExactRequest): string {
  const what = isRead ? 'read' : isDelete ? `delete by ${id}` : `put ${id}`
  const how = condition === 'unchanged' ? ` if ${expected}` : condition === 'absent' ? ' if absent' : ''
  const found = isRead && result === 'done' ? ` found ${id || 'nothing'}` : ''
  return `${what}${how}: ${result}${found} (${begun} to ${ended === Number.POSITIVE_INFINITY ? '?' : ended})`
}

/** Searches for an order, depth first, and goes no way twice (Wing and Gong, 1993). */
export function isLinearizable(requests: readonly ExactRequest[]): boolean {
  // A read without an answer, and a request without effect, say nothing.
  const all = requests.filter(
    ({ result, isRead }) => result !== 'undone' && !(isRead && result === 'unknown'),
  )
  let answered = 0
  all.forEach(({ result }, at) => {
    if (result !== 'unknown') answered |= 1 << at
  })
  const tried = new Set<string>()
  const canEnd = (done: number, stored: string): boolean => {
    if ((done & answered) === answered) return true
    const name = `${done} ${stored}`
    if (tried.has(name)) return false
    tried.add(name)
    let firstEnd = Number.POSITIVE_INFINITY
    let lastBegun = 0
    all.forEach(({ result, begun, ended }, at) => {
      if (((done >>> at) & 1) === 1) lastBegun = Math.max(lastBegun, begun)
      else if (result !== 'unknown') firstEnd = Math.min(firstEnd, ended)
    })
    return all.some((request, at) => {
      if (((done >>> at) & 1) === 1 || request.begun > firstEnd || request.ended < lastBegun) return false
      const next = storedAfter(request, stored)
      return next !== undefined && canEnd(done | (1 << at), next)
    })
  }
  return canEnd(0, '')
}

/** The stored value after the request; undefined when it would have had another answer. */
function storedAfter(request: ExactRequest, stored: string): string | undefined {
  const { isRead, isDelete, condition, expected, id, result } = request
  if (isRead) return stored === id ? stored : undefined
  const passes = condition === 'none' || stored === (condition === 'absent' ? '' : expected)
  if (result === 'condition-failed') return passes ? undefined : stored
  return passes ? (isDelete ? '' : id) : undefined
}
