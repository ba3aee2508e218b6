// Membership changes, and the history entries that record them (Dynamo 4.8.1: "the node that serves the
// request writes the membership change and its time of issue to persistent store"). This file checks that a
// plan is well formed, and history.ts checks that the current membership allows it.

import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'

export interface Join {
  readonly kind: 'join'
  readonly node: NodeId
  readonly weight: number
  readonly host: string
  readonly zone: string
}

/** The node's partitions go to the other members. */
export interface Leave {
  readonly kind: 'leave'
  readonly node: NodeId
}

/** `successor`, which is not a member yet, takes exactly the place of `node` in the ring. */
export interface Replace {
  readonly kind: 'replace'
  readonly node: NodeId
  readonly successor: NodeId
  /** The successor's weight, host and zone. */
  readonly weight: number
  readonly host: string
  readonly zone: string
}

/** The node gets a larger or smaller share of the ring. */
export interface Reweigh {
  readonly kind: 'weight'
  readonly node: NodeId
  readonly weight: number
}

export type MemberChange = Join | Leave | Replace | Reweigh

/** A plan: a set of changes that are issued together and produce one new ring. */
export interface HistoryEntry {
  /**
   * The time of issue. It is the issuer's wall clock, raised if necessary to exceed the time of every entry
   * that the issuer knew.
   */
  readonly at: Millis
  readonly issuer: NodeId
  /** The issuer's own sequence number, starting at 1. */
  readonly serial: number
  /** Between 1 and `nodesMax` changes. No node is named twice, so their order does not matter. */
  readonly changes: readonly MemberChange[]
}

export const weightMin = 0.001
export const weightMax = 1_000

/** Printable ASCII without spaces, which has the same bytes on every host. */
const name = /^[\x21-\x7e]*$/

/** Describes the first problem with a plan, which may be of any type. Returns undefined for a valid plan. */
export function problemIn(changes: unknown): string | undefined {
  if (!Array.isArray(changes) || changes.length < 1 || changes.length > limits.nodesMax) {
    return `a plan has 1 to ${limits.nodesMax} changes`
  }
  const named = new Set<NodeId>()
  for (const change of changes as unknown[]) {
    if (typeof change !== 'object' || change === null) return 'a change is an object'
    const problem = problemInChange(change as MemberChange)
    if (problem !== undefined) return problem
    for (const node of nodesOf(change as MemberChange)) {
      if (named.has(node)) return `node ${node} is named twice in one plan`
      named.add(node)
    }
  }
  return undefined
}

function nodesOf(change: MemberChange): readonly NodeId[] {
  return change.kind === 'replace' ? [change.node, change.successor] : [change.node]
}

function problemInChange(change: MemberChange): string | undefined {
  if (!isNode(change.node))
    return `a node must be an integer from 1 to ${limits.nodesMax}, got ${String(change.node)}`
  switch (change.kind) {
    case 'leave':
      return undefined
    case 'weight':
      return problemInWeight(change.weight)
    case 'replace':
      if (!isNode(change.successor))
        return `a successor must be an integer from 1 to ${limits.nodesMax}, got ${String(change.successor)}`
      return problemInWeight(change.weight) ?? problemInNames(change)
    case 'join':
      return problemInWeight(change.weight) ?? problemInNames(change)
    default:
      return 'a change is a join, leave, replace or weight'
  }
}

export function isNode(node: unknown): node is NodeId {
  return Number.isInteger(node) && (node as NodeId) >= 1 && (node as NodeId) <= limits.nodesMax
}

function problemInWeight(weight: unknown): string | undefined {
  const isGood = typeof weight === 'number' && weight >= weightMin && weight <= weightMax
  return isGood ? undefined : `a weight is a number from ${weightMin} to ${weightMax}`
}

function problemInNames({ host, zone }: Join | Replace): string | undefined {
  return isName(host) && isName(zone)
    ? undefined
    : `host and zone are at most ${limits.hostNameBytesMax} printable ASCII characters, without spaces`
}

function isName(text: unknown): boolean {
  return typeof text === 'string' && text.length <= limits.hostNameBytesMax && name.test(text)
}
