// The calls that an attached thread asks the owning thread to run, and what a handover does to each of them.
//
//     sending --hold--> held --moveTo--> moved
//        '---------------'-----end-----> ended
//
// Invariant: a call is sent again to a new holder only if it is idempotent, or certainly had no effect.

import { type ErrorCode, type ErrorDetails, RingspunError } from '../../base/errors.js'
import { within } from '../../runtime/threads/within.js'
import { errorOfFailure } from './failures.js'
import type { AdminCall, Failure, FromAttached, OwnerRequest, ToAttached } from './handle.js'

/** How long to wait for the owning thread to store a change, which includes waiting for other clients. */
const ownerMsMax = 30_000

type CallName = Exclude<OwnerRequest['type'], 'admin'> | AdminCall['method']

/**
 * - repeat: the next holder runs the call, whether or not the last one did.
 * - repeat-if-unsent: at most one holder runs the call. If it was sent, it fails as indeterminate.
 * - forget: another component hands the work over, so the call itself never settles.
 */
type Handover = 'repeat' | 'repeat-if-unsent' | 'forget'

/** A new call does not compile until it has a row. */
const atHandover: Readonly<Record<CallName, Handover>> = {
  // A second run would delete what others have written since the first.
  clear: 'repeat-if-unsent',
  dropBucket: 'repeat-if-unsent',
  // `UnstoredBuckets` moves its changes.
  'set-bucket': 'forget',
  // The next attachment resumes the snapshots when it starts.
  'resume-snapshots': 'forget',
  // `Requests` has already failed such a write, or moved such a read.
  decide: 'forget',
  'declare-types': 'repeat',
  'declare-transactional': 'repeat',
  'finish-copies': 'repeat',
  depart: 'repeat',
  carry: 'repeat',
  refresh: 'repeat',
  flush: 'repeat',
  makeExact: 'repeat',
  hints: 'repeat',
  pauseHints: 'repeat',
  resumeHints: 'repeat',
  // Even a single run may drop the hints that arrive before the call returns.
  dropHints: 'repeat',
}

function handoverOf({ wanted }: OwnerCall): Handover {
  return atHandover[wanted.type === 'admin' ? wanted.call.method : wanted.type]
}

export interface OwnerCall {
  readonly wanted: OwnerRequest
  /** Replaces the code of the owning thread's error. */
  readonly code?: ErrorCode | undefined
  readonly details: ErrorDetails
  readonly resolve: (result: unknown) => void
  readonly reject: (error: RingspunError) => void
}

interface PendingCall {
  readonly call: OwnerCall
  /** True if the owning thread may have run a call that must not run twice. */
  isUnrepeatable: boolean
}

interface CallPorts {
  readonly post: (message: FromAttached) => void
  /** Calls `hold` if the owning thread has stopped without this thread having noticed. */
  readonly holdIfDetached: () => void
}

type State =
  { readonly type: 'sending' | 'held' | 'ended' } | { readonly type: 'moved'; readonly next: OwnerCalls }

export class OwnerCalls {
  private state: State = { type: 'sending' }
  /** The calls that are waiting for a response, by call number. */
  private readonly pending = new Map<number, PendingCall>()
  private lastNumber = 0

  constructor(private readonly ports: CallPorts) {}

  get isSending(): boolean {
    return this.state.type === 'sending'
  }

  get isEnded(): boolean {
    return this.state.type === 'ended'
  }

  get isAwaiting(): boolean {
    return this.pending.size > 0
  }

  /** Whether a handover would now fail a call as indeterminate. */
  get hasUnrepeatable(): boolean {
    return [...this.pending.values()].some(({ isUnrepeatable }) => isUnrepeatable)
  }

  send(call: OwnerCall): void {
    const { state, ports } = this
    if (state.type === 'moved') return state.next.send(call)
    if (this.isEnded) return call.reject(new RingspunError('closed', 'the cluster is closed', call.details))
    const runsOnce = handoverOf(call) === 'repeat-if-unsent'
    if (runsOnce) ports.holdIfDetached()
    const number = ++this.lastNumber
    this.pending.set(number, { call, isUnrepeatable: runsOnce && this.isSending })
    // The next holder will run this call, so the one that is stopping must not run it too.
    if (this.isSending || !runsOnce) ports.post({ type: 'ask', call: number, wanted: call.wanted })
  }

  receive({ call: number, result, failure }: Extract<ToAttached, { type: 'answered' }>): void {
    const pending = this.pending.get(number)
    if (pending === undefined) return
    if (this.state.type === 'held' && failure?.code === 'closed') {
      // The call had no effect, so the next holder runs it.
      pending.isUnrepeatable = false
      return
    }
    this.pending.delete(number)
    if (failure === undefined) pending.call.resolve(result)
    else pending.call.reject(errorOf(pending.call, failure))
  }

  /** Called when the nodes are stopping and another process will take over. */
  hold(): void {
    if (this.isSending) this.state = { type: 'held' }
  }

  /** Hands the pending calls and all later ones to the next attachment. */
  moveTo(next: OwnerCalls): void {
    this.state = { type: 'moved', next }
    const reason = 'the nodes stopped before they confirmed the deletion: it may have taken effect'
    for (const { call, isUnrepeatable } of this.pending.values()) {
      if (isUnrepeatable) call.reject(new RingspunError('coordinator-lost', reason, call.details))
      else if (handoverOf(call) !== 'forget') next.send(call)
    }
    this.pending.clear()
  }

  /** Fails the pending calls as indeterminate, and refuses later ones. */
  end(): void {
    if (this.state.type !== 'moved') this.state = { type: 'ended' }
    for (const { call } of this.pending.values()) call.reject(closedBeforeResponse(call.details))
    this.pending.clear()
  }
}

function errorOf(call: OwnerCall, failure: Failure): RingspunError {
  const { code = failure.code } = call
  const details = { ...failure.details, ...call.details }
  return errorOfFailure(
    code === failure.code ? { ...failure, details } : { code, reason: failure.reason, details },
  )
}

export function closedBeforeResponse(details: ErrorDetails): RingspunError {
  return new RingspunError('coordinator-lost', 'the cluster was closed before the response arrived', details)
}

export function unlessOwnerHangs<R>(method: string, bucket: string, call: Promise<R>): Promise<R> {
  const late = () => {
    const reason = `${method} of ${bucket}: no response within ${ownerMsMax} ms (may have happened)`
    return new RingspunError('deadline', reason, { bucket })
  }
  return within(call, { ms: ownerMsMax, late })
}
