// Builds an attached thread's initial state from the owning thread's first message.

import { supervisorThread } from '../../core/protocol/address.js'
import type { SharedState } from '../../runtime/threads/shared-state.js'
import type { ClusterSettings } from '../arguments/options.js'
import { Buckets } from '../catalog/buckets.js'
import type { Welcome } from './handle.js'

export function bucketsOf(settings: ClusterSettings, welcome: Welcome): Buckets {
  const buckets = new Buckets(settings)
  const drafts = new Map(welcome.drafts)
  for (const [name, given] of welcome.buckets) buckets.reset(name, given, drafts.get(name))
  for (const name of welcome.frozen) buckets.frozen.add(name)
  for (const name of welcome.dropped) buckets.forget(name)
  for (const [name, creation] of welcome.creations) buckets.creations.set(name, creation)
  return buckets
}

/** Builds this thread's view of shared memory: its own mailboxes, and the tables that all threads share. */
export function sharedOf({ thread, wires, memories, shared, ring }: Welcome): SharedState {
  const mailboxes: (SharedArrayBuffer | undefined)[][] = []
  const own: (SharedArrayBuffer | undefined)[] = []
  for (const { other, out, into } of wires) {
    own[other] = out
    const row: (SharedArrayBuffer | undefined)[] = []
    row[thread] = into
    mailboxes[other] = row
  }
  mailboxes[supervisorThread] ??= []
  mailboxes[thread] = own
  return { ...(shared as SharedState), mailboxes, memories: [...memories], partitions: ring.partitions }
}
