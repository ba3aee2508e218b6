// Runs the cache calls of one socket client (runtime/relay/relayed-calls.ts) on the holder's own thread, with
// the code of a thread that has shared memory. The client keeps its loaders, its tier and its clock.
//
// Invariant: the client has at most `relayedRequestsMax` changes in the holder's send window, and the holder
// keeps about `relayedBytesMax` for it. Further changes are declined, and go through the client's own window,
// as do all reads and loads that need a node.

import { Malformed, viewOf } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { KeyInput } from '../../client/api/api.js'
import { plainFailure } from '../../client/attach/failures.js'
import { type ChangeQueue, changeQueueOf } from '../../client/cache/changes/change-queue.js'
import { removeKey, renumbered, setKey } from '../../client/cache/changes/key-changes.js'
import { type CacheContext, stateOf } from '../../client/cache/loading/context.js'
import { CacheEntry, headBytes, missingEntry } from '../../client/cache/store/entry.js'
import type { ClusterCore } from '../../client/cluster/core.js'
import { CallDeadline } from '../../client/requests/window/deadline.js'
import {
  type CacheCall,
  type CallResult,
  type ChangeCall,
  declined,
  type LeaseTerms,
  noBytes,
  type ReadCall,
  type StoreCall,
} from '../../runtime/relay/call-codec.js'
import type { ClientLeases } from '../../runtime/relay/holder-relay.js'
import { now } from '../../runtime/threads/clock.js'
import type { Lease } from '../../runtime/threads/leases.js'

type Context = CacheContext<unknown>

/** The heap that an unfinished change takes besides its entry, roughly. */
const changeBytes = 512

const yes: CallResult = { type: 'yes' }
const no: CallResult = { type: 'no' }

export class CacheCallRunner {
  /** The caches that the client has used. They are forgotten along with this object when it leaves. */
  private readonly caches = new Map<string, Context>()
  private readonly queue: ChangeQueue
  /** The client's changes that are waiting for a message. */
  private requests = 0
  /** The memory that all its unfinished changes take. */
  private bytes = 0

  constructor(
    private readonly core: ClusterCore,
    private readonly open: (name: string) => Context,
    private readonly client: ClientLeases,
  ) {
    this.queue = changeQueueOf(core)
  }

  run(call: CacheCall): CallResult | Promise<CallResult> {
    try {
      this.core.current.requests.check(undefined)
      const context = this.caches.getOrInsertComputed(call.cache, () => this.open(call.cache))
      if (call.type === 'read') return this.read(context, call)
      return call.type === 'store' ? this.store(context, call) : this.change(context, call)
    } catch (error) {
      // Nothing has been sent yet. If the call is invalid, the client's own steps will say why.
      if (error instanceof RingspunError) return declined
      throw error
    }
  }

  private read(context: Context, { text, isOutcome, terms }: ReadCall): CallResult {
    const { entries } = context
    // A delete skips an outcome that is missing, so a stopped load must not store it afterwards.
    if (isOutcome) entries.outcomePath.touch(entries.outcomeKey(text) ?? text)
    const entry = isOutcome ? entries.findOutcome(text) : entries.find(keyOf(text))
    if (entry === undefined || terms === undefined) return found(entry, undefined)
    const state = stateOf(context, entry, terms.wall)
    if (state === 'fresh') return found(entry, undefined)
    return this.readWithLease(context, text, terms, state === 'stale' ? terms.refreshStallMs : terms.stallMs)
  }

  /** Another thread may have loaded the key, or failed to, before the lease was taken. */
  private readWithLease(context: Context, text: string, terms: LeaseTerms, stallMs: number): CallResult {
    const { entries } = context
    const lease = this.client.leases.takeIfFree(terms.key, terms.msMax, stallMs)
    const hasNoOutcome = lease !== undefined && entries.findOutcome(text) === missingEntry
    const entry = entries.find(keyOf(text))
    if (hasNoOutcome && entry !== undefined && stateOf(context, entry, terms.wall) !== 'fresh')
      return found(entry, lease)
    if (lease !== undefined) this.client.release(lease)
    return found(entry, undefined)
  }

  private store({ entries, changes }: Context, call: StoreCall): CallResult | Promise<CallResult> {
    const { text, lease } = call
    const entry = entryOf(call.entry)
    const isValid = () => this.client.leases.isValid(lease)
    const isStored = call.isOutcome
      ? entries.writeOutcomeToFront(text, entry, isValid)
      : entries.writeToFront(keyOf(text), entry, isValid)
    if (!isStored) return isValid() ? declined : no
    const end = () => {
      if (call.releases) this.client.release(lease)
      return yes
    }
    const removed = call.removesOutcome ? changes.removeOutcome(text) : undefined
    return removed === undefined ? end() : removed.then(end, end)
  }

  private change(context: Context, call: ChangeCall): CallResult | Promise<CallResult> {
    const { endsAt, timeoutMs, isElastic } = call.deadline
    // The caller has given up, and a later change may have taken another route.
    if (now() >= endsAt) return declined
    const { tables, entries, changes, keys, name } = context
    const scoped = { tables, entries, changes, scopeSlots: call.scopeSlots }
    const stored = keys.identify(keyOf(call.text))
    const given = call.entry.length === 0 ? undefined : entryOf(call.entry)
    const entry = given && (call.renumbers ? renumbered(given, tables.invalidations.last) : given)
    const needsRequest = !entries.valuePath.takes(stored.key, call.entry.length)
    const isBusy =
      (needsRequest && this.requests >= limits.relayedRequestsMax) || this.bytes >= limits.relayedBytesMax
    if (isBusy && !this.queue.has(name, call.text)) return declined
    const { deadlines } = this.core.current.requests
    const deadline = new CallDeadline(deadlines, timeoutMs, isElastic ? 'elastic' : 'pausable').setEnd(endsAt)
    const apply = () =>
      entry ? setKey(scoped, stored, entry, deadline) : removeKey(scoped, stored, deadline, call.isRare)
    const applied = this.queue.run(name, call.text, { isDelete: entry === undefined, deadline, apply })
    if (!(applied instanceof Promise)) return resultOf(applied, deadline)
    const ended = tables.calls.during(applied).then((existed) => resultOf(existed, deadline), failureOf)
    return this.whilePending(ended, needsRequest ? 1 : 0, call.entry.length + changeBytes)
  }

  private async whilePending(
    change: Promise<CallResult>,
    requests: number,
    bytes: number,
  ): Promise<CallResult> {
    this.requests += requests
    this.bytes += bytes
    const result = await change
    this.requests -= requests
    this.bytes -= bytes
    return result
  }
}

function keyOf(text: string): KeyInput {
  return Buffer.byteLength(text) === text.length ? text : Buffer.from(text, 'latin1')
}

function entryOf(bytes: Uint8Array): CacheEntry {
  if (bytes.length < headBytes(0)) throw new Malformed('a cache entry is shorter than its header')
  return new CacheEntry(bytes)
}

function found(entry: CacheEntry | undefined, lease: Lease | undefined): CallResult {
  if (entry === undefined) return declined
  const bytes = entry === missingEntry ? noBytes : viewOf(entry.bytes, entry.start, entry.end)
  return { type: 'found', entry: bytes, lease }
}

function resultOf(existed: boolean | undefined, { outcome }: CallDeadline): CallResult {
  if (outcome === 'failed') return { type: existed === true ? 'yes' : 'no', hasGivenUp: true }
  return existed === true ? yes : no
}

/** If the holder is closing, the client repeats the change on the next one. */
function failureOf(error: unknown): CallResult {
  const failure = plainFailure(error)
  return failure.code === 'closed'
    ? declined
    : { type: 'failed', failure: Buffer.from(JSON.stringify(failure)) }
}
