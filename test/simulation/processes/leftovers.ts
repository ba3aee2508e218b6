// Checks what calls leave behind in an application's process: values that a queue still holds after their
// calls have ended, and timers or handles that keep the thread alive after `close()`.
//
// Invariant: these checks run no event in any thread, so they do not change the schedule.

import type { Millis } from '../../../dist/base/units.js'
import { storeWaitMsMax } from '../../../dist/client/cache/loading/batch-stores.js'
import type { Fail } from './check-calls.js'
import type { Call, Client, Disturbance, History } from './history.js'
import { type Reached, reachableObjects } from './system/heap.js'

/** The time that the library gets to clean up after a call. */
const cleanupMs: Millis = 1_000
/** Beside a hung node, a write that outlasts its call may take this long. */
const inFlightMsMax: Millis = 8_000
const stuckMsMin: Millis = 250
const pollMs: Millis = 250
/** A thread that has been idle for this long has been checked. */
export const idleMs: Millis = cleanupMs + pollMs
/** A reused buffer keeps the last value that it has carried, and there may be one for each node. */
const reusedBuffersMax = 5
/**
 * The places that are meant to keep values. `HotValues` caches them within a budget, a gateway collects the
 * copies for read repair after it has responded, and a write-behind tier has a buffer.
 */
const keepers = /HotValues\.|SharedReads\.gateway|\.behind\b/
/** Messages that have been sent to a full mailbox wait here, up to `outboxBytesMax`, while its node hangs. */
const mailboxOverflow = /MailboxWriter\.outbox/
/** Every value of a workload has a field with this name, which its encoding contains near the start. */
const marker = 'padding'
const markerOffsetMax = 1_024

/** Keeps checking a client until its thread has exited. */
export function watchLeftovers(client: Client, history: History, fail: Fail): void {
  const { thread } = client
  const { system } = thread
  const callsAfter = (time: Millis) =>
    history.calls.filter((call) => call.client === client && call.endedAt > time)
  const isHanging = ({ kind, until }: Disturbance) =>
    /^pause-(nodes?|holder)$/.test(kind) && system.now < until + cleanupMs
  let [checkedUntil, pausedMs, runsSince] = [0, 0, 0]
  const poll = () => {
    if (thread.isDead) return
    system.timeline.schedule(pollMs, poll)
    if (thread.pausedMs !== pausedMs) [pausedMs, runsSince] = [thread.pausedMs, system.now]
    const until = system.now - cleanupMs
    if (until < runsSince) return
    const unchecked = callsAfter(checkedUntil)
    const ended = unchecked.filter(({ endedAt }) => endedAt <= until)
    const recent = unchecked.length - ended.length
    // Beside a long fault, a thread is rarely idle. Each of its recent calls accounts for a value per place.
    if (!ended.some(({ outcome }) => recent === 0 || outcome !== 'ok')) return
    checkedUntil = until
    const inFlight = callsAfter(until - inFlightMsMax).filter(
      (call) => call.endedAt <= until && mayLeaveWrite(call),
    )
    for (const [place, count] of heldValues(reachableObjects(thread, client.cluster))) {
      if (count <= recent + inFlight.length + reusedBuffersMax) continue
      if (mailboxOverflow.test(place) && history.disturbances.some(isHanging)) continue
      const text = `${thread.name} has ${recent} recent calls at ${system.now.toFixed(1)}, but ${count} values in ${place}`
      fail('a queue holds the values of calls that have ended', text)
    }
  }
  poll()
  thread.events.once('exit', () => {
    const kept = [...thread.handles].filter((handle) => handle.hasRef())
    if (kept.length > 0 && callsAfter(system.now).length === 0)
      fail('a closed cluster keeps its thread alive', `${thread.name} still has ${kept.join(', ')}`)
  })
}

/**
 * A load does not wait for its write, and a read from a tier waits only for `storeWaitMsMax`. A `set` that
 * has waited for a hung node only removes the value. An aborted write stays in flight to keep its place.
 */
function mayLeaveWrite({ name, hasTier, outcome, error, startedAt, endedAt }: Call): boolean {
  if (name === 'load' || error?.code === 'aborted-in-flight') return true
  const waitedMs = outcome === 'ok' ? endedAt - startedAt : 0
  if (name === 'set') return waitedMs >= stuckMsMin
  return hasTier === true && name.startsWith('get') && waitedMs >= storeWaitMsMax
}

/** Returns the number of values in each place, the largest first. */
function heldValues(objects: readonly Reached[]): [place: string, count: number][] {
  const counts = new Map<string, number>()
  for (const place of objects.filter(({ object }) => isValue(object)).map(placeOf))
    if (!keepers.test(place)) counts.set(place, (counts.get(place) ?? 0) + 1)
  return [...counts].sort((a, b) => b[1] - a[1])
}

function isValue(object: object): boolean {
  if (!(object instanceof Uint8Array)) return Object.hasOwn(object, marker)
  const { buffer, byteOffset, length } = object
  if (!(buffer instanceof ArrayBuffer) || length === 0) return false
  return Buffer.from(buffer, byteOffset, Math.min(length, markerOffsetMax)).includes(marker)
}

/** Each field appears once, so that all items of a linked list have the same place. */
function placeOf(reached: Reached): string {
  const fields: string[] = []
  for (let at: Reached | undefined = reached; at !== undefined; at = at.parent) fields.push(at.field)
  return [...new Set(fields.reverse())].join(' > ')
}
