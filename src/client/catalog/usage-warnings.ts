// Warns when a call behaves differently from what the application's own options suggest: a put adds a sibling
// in a bucket that got siblings as an earlier release's default, or a range uses an index that another
// declaration has redefined.
//
// Invariant: no warning changes a result, and a cluster object logs each of them at most once.

import type { Indexes } from '../arguments/indexes.js'
import type { Buckets } from './buckets.js'
import { definitionOf, describeFields, sameIndexesRemedy } from './change-warnings.js'

interface NotedOptions {
  readonly merge?: unknown
  readonly indexes: Indexes | undefined
}

export class UsageWarnings {
  /** The buckets that were opened with a merge function, which the catalog does not store. */
  private readonly merged = new Set<string>()
  /** The indexes that were last passed to this cluster object, for each bucket. */
  private readonly declared = new Map<string, Indexes>()
  private readonly logged = new Set<string>()

  /** `mayWarnOfSiblings` is false if the application has passed `conflicts` to `Cluster.open`. */
  constructor(
    private readonly buckets: () => Buckets,
    private mayWarnOfSiblings: boolean,
  ) {}

  noteOptions(name: string, { merge, indexes }: NotedOptions): void {
    if (merge !== undefined) this.merged.add(name)
    if (indexes !== undefined) this.declared.set(name, indexes)
  }

  /** Called when a put without a context has added a sibling to a key that had a value. */
  siblingAdded(name: string): void {
    if (!this.mayWarnOfSiblings || this.merged.has(name)) return
    const buckets = this.buckets()
    if (buckets.givenOf(name)?.conflicts !== undefined) return
    this.mayWarnOfSiblings = false
    buckets.settings.log(
      'warn',
      `a put without a context added a sibling in bucket ${name} instead of replacing the key's value, and a get's value throws too-many-siblings if siblings differ. The bucket got siblings as the default of an earlier release. To replace values, convert it with cluster.admin.makeExact('${name}'). If siblings are intended, pass a merge function or { conflicts: 'siblings' }`,
    )
  }

  /** Called when a range takes the fields of an index from the catalog instead of its bucket object. */
  indexUsed(name: string, index: string, fields: readonly string[]): void {
    const declared = this.declared.get(name)
    const own = declared && definitionOf(declared, index)
    if (own === undefined || own === describeFields(fields)) return
    const text = `a range in bucket ${name} uses the index ${index} on ${describeFields(fields)}, but this thread declared it on ${own}. ${sameIndexesRemedy}`
    if (this.logged.has(text)) return
    this.logged.add(text)
    this.buckets().settings.log('warn', text)
  }
}
