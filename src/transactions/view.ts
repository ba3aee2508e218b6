// What a read may assume about its bucket (see isolated-read.ts). No read asks about transactions otherwise.

import type { Activity } from './activity.js'

export interface View<S = never> {
  /** If undefined, the read uses the current objects. */
  readonly snapshot: S | undefined
  /** Nodes take a locked key for a live one, so their counts and key lists are exact only without locks. */
  readonly mayHaveLocks: boolean
  /** If true, the read must not miss any acknowledged write, which could be part of a transaction. */
  readonly hasTransactions: boolean
  /** Whether the result will be discarded, so that the read can stop early. */
  isOutdated(): boolean
}

/** The view of a bucket that cannot take part in transactions. */
export const plainView: View = {
  snapshot: undefined,
  mayHaveLocks: false,
  hasTransactions: false,
  isOutdated: () => false,
}

export function currentView(
  activity: Activity,
  bucket: string,
  state: number = activity.tables.stateOf(bucket),
): View {
  const isOutdated = activity.watch(bucket, state)
  return { snapshot: undefined, mayHaveLocks: state < 0, hasTransactions: state !== 0, isOutdated }
}

/** Whether the bucket has had no lock since the view was taken. */
export function isQuiet(view: View<unknown>): boolean {
  return !view.mayHaveLocks && !view.isOutdated()
}
