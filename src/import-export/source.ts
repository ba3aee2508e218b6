// What the import command needs from a source of entries, such as a file or a Redis server.

import type { BucketRules } from './entries.js'

/** A line in the format of an export, or the reason why there is none. `place` is "line 7", for example. */
export type SourceLine =
  | { readonly place: string; readonly entry: Buffer; readonly wasHeldBack?: true }
  | { readonly place: string; readonly fault: string }

export interface ImportSource {
  /** The rules let a source skip an oversized value without loading it. */
  lines(rules: BucketRules): AsyncIterable<SourceLine>
  /** True if `lines` can be called twice, once to validate and once to write. */
  readonly isRereadable: boolean
  /** False if a repeated key is a side effect of how the source is read, and says nothing about its data. */
  readonly reportsDuplicates: boolean
  /** Sentences about how the source was interpreted. */
  readonly notes: readonly string[]
  /** Descriptions of data that `lines` did not cover. Any of them makes the import incomplete. */
  readonly leftOut: readonly string[]
}
