// Merges consecutive puts of one key into one request, and derives each put's response from the response to
// that request.
//
// Invariant: the stored value and every response are the same as if the puts had run one after the other with
// no other writer in between.

import { refusalCodes } from '../../actors/vnode/operations.js'
import { decodeOutcomes, encodeSequence, mayBeStep, sequenceLengthMax } from '../../core/crdt/sequence.js'
import { type Put, type PutResponse, setsOrDeletes } from '../../core/protocol/write.js'
import { wall } from '../../runtime/threads/clock.js'
import type { PutOutcome } from '../requests/queued-write.js'
import { withValue } from './make-put.js'

export interface Merger {
  /** Appends the next put. Returns false if it cannot join. */
  add(put: Put): boolean
  merged(): Put
  /** Returns one outcome per put, or undefined if the request had no effect and each must be sent alone. */
  split(outcome: PutOutcome): readonly PutOutcome[] | undefined
}

/** Returns a merger that starts with this put, or undefined if nothing can be merged with it. */
export function mergerFor(first: Put): Merger | undefined {
  if (isOverwrite(first)) return new Overwrites(first)
  return isStep(first) ? new Operations(first) : undefined
}

/** True if two puts go to the same generation of the key and ask for the same guarantees. */
function haveSameNeeds(a: Put, b: Put): boolean {
  const isSameQuorum = a.n === b.n && a.w === b.w && a.dw === b.dw && a.pw === b.pw
  return isSameQuorum && a.key === b.key && a.level === b.level && a.conflicts === b.conflicts
}

/** True for a blind write: a put or delete that replaces the key's value without reading it. */
function isOverwrite(put: Put): boolean {
  const { conflicts, condition, keepExpiry, returnPrevious, context } = put
  const isBlind = condition === 'none' && !keepExpiry && !returnPrevious && context === undefined
  return isBlind && conflicts === 'last-write-wins' && setsOrDeletes(put)
}

function isStep({ change, value }: Put): boolean {
  return change === 'operation' && mayBeStep(value)
}

function responseLike(
  { stored, durable, level, context, existed }: PutResponse,
  changes: Partial<PutResponse>,
): PutResponse {
  return { type: 'put-answered', stored, durable, level, context, existed, previous: undefined, ...changes }
}

/** Only the last of several overwrites needs to be stored. */
class Overwrites implements Merger {
  private readonly puts: Put[]

  constructor(private readonly first: Put) {
    this.puts = [first]
  }

  add(put: Put): boolean {
    // The first call learns `existed` from the request, and a delete reports it more strictly than a put.
    if (this.first.change === 'delete' && put.change !== 'delete') return false
    if (!isOverwrite(put) || !haveSameNeeds(this.first, put)) return false
    this.puts.push(put)
    return true
  }

  merged(): Put {
    return this.puts.at(-1) as Put
  }

  split(outcome: PutOutcome): readonly PutOutcome[] {
    const { puts } = this
    if (outcome.type === 'put-failed') return puts.map(() => outcome)
    // A superseded put gets a context that matches no version, so `condition: 'unchanged'` fails with it.
    const superseded = { clock: [], stamp: outcome.context.stamp }
    const at = wall()
    let { existed } = outcome
    return puts.map(({ change, expires }, index) => {
      const response = responseLike(
        outcome,
        index === puts.length - 1 ? { existed } : { existed, context: superseded },
      )
      existed = change === 'value' && (expires === 0 || expires > at)
      return response
    })
  }
}

/** Larger operations gain little from sharing a request. */
const sequenceBytesMax = 64 * 1024

/** Operations on a counter, map or set travel as one sequence, which the decider applies in order. */
class Operations implements Merger {
  private readonly puts: Put[]
  private bytes: number

  constructor(private readonly first: Put) {
    this.puts = [first]
    this.bytes = first.value.length
  }

  add(put: Put): boolean {
    const hasRoom = this.puts.length < sequenceLengthMax && this.bytes + put.value.length <= sequenceBytesMax
    if (!hasRoom || !isStep(put) || !haveSameNeeds(this.first, put)) return false
    this.puts.push(put)
    this.bytes += put.value.length
    return true
  }

  merged(): Put {
    return withValue(this.first, encodeSequence(this.puts))
  }

  split(outcome: PutOutcome): readonly PutOutcome[] | undefined {
    if (outcome.type === 'put-failed') {
      const { refused } = outcome.details
      const mayDiffer = refused === undefined ? outcome.code === 'value-too-large' : refused !== 'unchanged'
      return mayDiffer ? undefined : this.puts.map(() => outcome)
    }
    return decodeOutcomes(outcome.result as Uint8Array).map((each): PutOutcome => {
      if (!('refused' in each)) return responseLike(outcome, each)
      const { refused, count } = each
      return { type: 'put-failed', code: refusalCodes[refused], details: { refused, number: String(count) } }
    })
  }
}
