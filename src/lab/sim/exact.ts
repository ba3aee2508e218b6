// Records the requests to exact buckets, and checks that each key's history is linearizable (Herlihy and
// Wing, 1990).
//
// Each key must behave like a register: there must be a sequential order of its requests, with each taking
// effect between its start and its end, that produces the observed responses. An indeterminate write may be
// missing from that order, but it may not come after a request that started after the write ended.

import type { ClientMessage } from '../../core/protocol/envelope.js'
import type { Context } from '../../core/versions/object.js'

export interface ExactRequest {
  readonly isRead: boolean
  readonly isDelete: boolean
  readonly condition: 'none' | 'absent' | 'unchanged'
  /** For the condition `unchanged`, the id of the value that must be stored. */
  readonly expected: string
  /** The id of the write, or of the value that the read found. An empty string means no value. */
  id: string
  readonly begun: number
  /** Infinity until a response arrives. */
  ended: number
  /**
   * 'unknown' is a write that is indeterminate or has no response. 'undone' is a request that was refused for
   * a reason that reveals nothing about the key.
   */
  result: 'unknown' | 'done' | 'condition-failed' | 'undone'
}

/** The last value of a key that a client saw. */
export interface ExactSeen {
  readonly id: string
  readonly context: Context | undefined
}

/** With more requests per key, the search could take too long. */
const requestsMax = 30

export class ExactHistories {
  private readonly requests = new Map<string, ExactRequest[]>()
  private readonly seen = new Map<string, ExactSeen>()
  private moment = 0

  get keys(): readonly string[] {
    return [...this.requests.keys()]
  }

  /** Whether the key's history is full, so that no further request could be checked. */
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

  /** Records the response. `fate` is the write's outcome according to the error table. */
  end(request: ExactRequest, response: ClientMessage, fate: 'ok' | 'refused' | 'unknown'): void {
    const isConditionFailed = 'code' in response && response.code === 'condition-failed'
    request.ended = ++this.moment
    if (fate !== 'unknown')
      request.result = fate === 'ok' ? 'done' : isConditionFailed ? 'condition-failed' : 'undone'
  }

  noteSeen(client: number, key: string, seen: ExactSeen): void {
    this.seen.set(`${client} ${key}`, seen)
  }

  /** Describes the key's requests if they are not linearizable. Otherwise returns undefined. */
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

/** Stands for every value that no request reads or expects. */
const unobserved = '*'

/**
 * Searches depth first for a valid order, and never visits the same state twice (Wing and Gong, 1993). The
 * subsets of twenty concurrent puts would be too many states, so `nextSteps` leaves out equivalent orders.
 */
export function isLinearizable(requests: readonly ExactRequest[]): boolean {
  // A read without a response and a request without an effect do not constrain the order.
  const relevant = requests.filter(
    ({ result, isRead }) => result !== 'undone' && !(isRead && result === 'unknown'),
  )
  const observed = new Set(relevant.map(({ isRead, id, expected }) => (isRead ? id : expected)))
  const all = relevant
    .map((request, place) => ({ ...request, place, id: observed.has(request.id) ? request.id : unobserved }))
    .sort((a, b) => Math.sign(a.ended - b.ended) || a.place - b.place)
  const tried = new Set<string>()
  const canEnd = (left: typeof all, stored: string): boolean => {
    if (left.every(({ result }) => result === 'unknown')) return true
    const name = `${left.map(({ place }) => place)} ${stored}`
    if (tried.has(name) || !left.every((request) => isStillPossible(request, left, stored))) return false
    tried.add(name)
    const without = (done: ExactRequest) => left.filter((request) => request !== done)
    return nextSteps(left, stored).some(([request, next]) => canEnd(without(request), next))
  }
  return canEnd(all, '')
}

/** Whether the request's response fits the stored value, or that of a write that can still precede it. */
function isStillPossible(request: ExactRequest, left: readonly ExactRequest[], stored: string): boolean {
  const fits = (value: string) => storedAfter(request, value) !== undefined
  const mayProvide = (write: ExactRequest) =>
    mayWrite(write) && write.begun <= request.ended && fits(write.isDelete ? '' : write.id)
  return request.result === 'unknown' || fits(stored) || left.some(mayProvide)
}

function mayWrite({ isRead, result }: ExactRequest): boolean {
  return !isRead && result !== 'condition-failed'
}

type OrderStep = readonly [request: ExactRequest, stored: string]

/** Returns the requests worth trying next, each with the value after it. `left` is sorted by `ended`. */
function nextSteps(left: readonly ExactRequest[], stored: string): OrderStep[] {
  const first = left[0] as ExactRequest
  const byKind = new Map<string, OrderStep>()
  for (const request of left) {
    const next = request.begun > first.ended ? undefined : storedAfter(request, stored)
    if (next === undefined) continue
    // A request that changes nothing can never be too early.
    if (!mayWrite(request)) return [[request, next]]
    // Of several writes that behave alike, the one that ends first leaves the most freedom.
    const kind = [request.result, request.condition, request.expected, next].join(' ')
    if (!byKind.has(kind)) byKind.set(kind, [request, next])
  }
  const steps = [...byKind.values()]
  return first.result === 'unknown' ? [...steps, [first, stored]] : steps
}

/** Returns the stored value after the request, or undefined if its response would have been different. */
function storedAfter(request: ExactRequest, stored: string): string | undefined {
  const { isRead, isDelete, condition, expected, id, result } = request
  if (isRead) return stored === id ? stored : undefined
  const passes = condition === 'none' || stored === (condition === 'absent' ? '' : expected)
  if (result === 'condition-failed') return passes ? undefined : stored
  return passes ? (isDelete ? '' : id) : undefined
}
