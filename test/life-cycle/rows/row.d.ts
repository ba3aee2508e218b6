// The shape of a row of the life-cycle matrix.

import type { Cluster } from '../../../dist/index.js'
import type { Fixture } from '../fixture.mjs'

/** What a row gets for one of its calls. */
export interface Cell extends Pick<Fixture, 'bucket' | 'cache' | 'bull' | 'opening' | 'openAgain'> {
  readonly cluster: Cluster
  /** A name that no other call uses, for keys, locks, channels, queues and buckets. */
  readonly key: string
  readonly waits: { readonly timeout: number; readonly signal?: AbortSignal }
  /** The keys of the buckets `catalog` and `ledger`. There are none in a new directory. */
  readonly listed: readonly string[]
  readonly lockTtl: number
  /** In the wave `suspended`, this resolves after the event. In other waves, it resolves at once. */
  halfway(): Promise<void>
}

export interface Row {
  /** The public methods that the row calls, as the API reference names them. */
  readonly covers?: readonly string[]
  /** Another client runs this before the event. It must be idempotent. */
  prepare?(cell: Cell): unknown
  /** Makes the call, and asserts that its result is right. */
  call(cell: Cell): unknown
  /** Reads what the call changes. That must be `after` if it succeeded, and `before` if it was refused. */
  state?(cell: Cell): unknown
  readonly before?: unknown
  readonly after?: unknown
  /** The states that a call without atomicity may leave after an indeterminate error. */
  readonly between?: readonly unknown[]
  /** Another client runs this last, to show that the call has left nothing in its way. */
  reuse?(cell: Cell): unknown
  /** The call must work on a full disk. */
  readonly isRead?: boolean
  /** The call's effect does not depend on the defaults of the cluster. */
  readonly isPinned?: boolean
  /** The call's failure may remove a cache entry, which makes the state undefined. */
  readonly mayEvict?: boolean
  /** If the call is in flight, `close` lets it succeed. */
  readonly delaysClose?: boolean
  /** The row calls `halfway`. */
  readonly suspends?: boolean
  /** Which of `waits` the call accepts. The default is both. */
  readonly accepts?: readonly ('timeout' | 'signal')[]
  /** Limits an expensive or disruptive row to some waves. */
  readonly waves?: readonly string[]
}

export type Rows = Readonly<Record<string, Row>>
