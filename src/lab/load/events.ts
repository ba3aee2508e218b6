// Parses and validates events such as "10s kill node 2": faults and membership changes that happen while a
// cluster is under load.

import { closest } from '../../base/closest.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import { optionError } from './option-error.js'

export type NodeAction =
  | { readonly type: 'wipe' | 'leave'; readonly node: NodeId }
  /** Keeps the node down for `ms`. If that is undefined, the node restarts as soon as it can. */
  | { readonly type: 'kill'; readonly node: NodeId; readonly ms: Millis | undefined }
  | { readonly type: 'stall'; readonly node: NodeId; readonly ms: Millis }
  /** Isolates the node for `ms`, or until the end of the run if that is undefined. */
  | { readonly type: 'isolate'; readonly node: NodeId; readonly ms: Millis | undefined }
  | { readonly type: 'join'; readonly nodes: number }
  | { readonly type: 'heal' }

/** A fault of the holder process. A stall of 0 ms resumes the holder for the rest of the run. */
export type HolderAction =
  { readonly type: 'kill-holder' | 'replace-holder' } | { readonly type: 'stall-holder'; readonly ms: Millis }

export type Action = NodeAction | HolderAction

export interface LoadEvent {
  /** The time of the event, measured from the start of the run. */
  readonly atMs: Millis
  readonly action: Action
  /** The event as the user wrote it. */
  readonly text: string
}

const forms = [
  '10s kill node 2',
  '10s kill node 2 for 5s',
  '10s wipe node 2',
  '10s stall node 2 for 500ms',
  '10s isolate node 2 for 5s',
  '10s heal',
  '10s join 1 node',
  '10s leave node 2',
  '10s kill holder',
  '10s stall holder for 2s',
  '10s replace holder',
]
const verbs = ['kill', 'wipe', 'stall', 'isolate', 'heal', 'join', 'leave', 'replace']
const stallMsDefault: Millis = 1_000

const units: Readonly<Record<string, Millis>> = { ms: 1, s: 1_000, m: 60_000, min: 60_000 }

/** Parses a duration such as "500ms", "10s", "2m" or "1.5s". Returns undefined for any other string. */
export function parseDuration(text: string): Millis | undefined {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?)(ms|s|m|min)$/.exec(text) ?? []
  return number === undefined ? undefined : Number(number) * (units[unit] as Millis)
}

export function parseEvent(text: string): LoadEvent {
  const refuse = (reason: string): never => {
    const known = forms.map((form) => `"${form}"`).join(', ')
    throw optionError('events', `event ${JSON.stringify(text)}: ${reason}; events are ${known}`)
  }
  const words = text.trim().toLowerCase().split(/\s+/)
  const atMs = parseDuration(words[0] ?? '') ?? refuse('it must start with a time, such as 10s')
  const verb = words[1] ?? refuse('the action is missing')
  if (!verbs.includes(verb)) {
    const near = closest(verb, verbs)
    refuse(`there is no action ${JSON.stringify(verb)}${near === undefined ? '' : `, did you mean ${near}?`}`)
  }
  const rest = words.slice(2).join(' ')
  const action =
    actionOf(verb as Verb, rest) ?? refuse(`${verb} cannot be followed by ${JSON.stringify(rest)}`)
  const ms = 'ms' in action && action.type !== 'isolate' ? action.ms : undefined
  if (ms !== undefined && (ms < 1 || ms > limits.stallMsMax))
    refuse(`a ${verb} must last from 1ms to ${limits.stallMsMax / 1000}s`)
  return { atMs, action, text }
}

/** Whether the target has to recover from the event. `heal` only ends other events. */
export function isDisruptive({ action }: LoadEvent): boolean {
  return action.type !== 'heal'
}

export function changesMembership({ type }: Action): boolean {
  return type === 'join' || type === 'leave'
}

export function affectsHolder(action: Action): action is HolderAction {
  return action.type.endsWith('-holder')
}

type Verb = NodeAction['type'] | 'replace'

function actionOf(type: Verb, rest: string): Action | undefined {
  if (type === 'heal') return rest === '' ? { type } : undefined
  if (type === 'join') {
    const count = /^(?:(\d{1,2})(?: nodes?)?|a? ?node)?$/.exec(rest)
    const nodes = Number(count?.[1] ?? 1)
    return count === null || nodes === 0 ? undefined : { type, nodes }
  }
  const [, number, holder, duration] = /^(?:(?:node )?(\d{1,2})|(holder))(?: for (\S+))?$/.exec(rest) ?? []
  const ms = duration === undefined ? undefined : parseDuration(duration)
  if (duration !== undefined && ms === undefined) return undefined
  if (holder !== undefined) {
    if (type === 'stall') return { type: 'stall-holder', ms: Math.round(ms ?? stallMsDefault) }
    return (type === 'kill' || type === 'replace') && ms === undefined
      ? { type: `${type}-holder` }
      : undefined
  }
  if (number === undefined || type === 'replace') return undefined
  const node = Number(number)
  if (type === 'isolate') return { type, node, ms }
  if (type === 'stall') return { type, node, ms: Math.round(ms ?? stallMsDefault) }
  if (type === 'kill') return { type, node, ms: ms && Math.round(ms) }
  return ms === undefined ? { type, node } : undefined
}

/**
 * Rejects the events that name a holder, or a node that is not in the cluster. Nodes that join during the run
 * get the next numbers.
 */
export function checkEvents(events: readonly LoadEvent[], nodes: readonly NodeId[]): void {
  const known = new Set(nodes)
  for (const { action, text } of [...events].sort((a, b) => a.atMs - b.atMs)) {
    if (affectsHolder(action)) {
      const reason = `event ${JSON.stringify(text)}: the target has no holder process: use the target cluster:?shared=true`
      throw optionError('events', reason)
    }
    if (action.type === 'join') {
      const last = Math.max(...known)
      for (let node = 1; node <= action.nodes; node++) known.add(last + node)
    } else if (action.type !== 'heal' && !known.has(action.node)) {
      const reason = `event ${JSON.stringify(text)}: the cluster has the nodes ${[...known].join(' ')}`
      throw optionError('events', reason)
    }
  }
}
