// The buckets that have been opened but never written, which can still take any mode.
//
// Invariant: every thread asks the owning thread to end a draft before it sends the bucket's first write.

import { isPreviousHolder } from '../../base/previous-release.js'
import { attempt } from '../../base/system/attempt.js'
import { isCacheBucket } from '../arguments/keys.js'
import { type ClusterSettings, defaultsOf } from '../arguments/options.js'
import { type Draft, firstProperties } from './first-properties.js'
import type { Given } from './given-properties.js'
import { isManaged } from './internal-buckets.js'

export class Drafts extends Map<string, Draft> {
  /** False once a process has attached for which `mayBePreviousClient` is true. */
  mayHaveOptions = true

  constructor(
    private readonly settings: ClusterSettings,
    private readonly memberCount: () => number,
  ) {
    super()
  }

  /** The properties of caches and managed buckets are fixed. */
  appliesTo(name: string, asked?: Given): boolean {
    return !isPreviousHolder(this.settings) && !isCacheBucket(name) && !isManaged(name, asked)
  }

  /** Returns the properties that a new bucket would be stored with, or throws. */
  propertiesOf(name: string, draft: Draft): Given {
    const { settings } = this
    const nodes = Math.max(draft.defaults.n ?? 0, Math.min(settings.nodes, this.memberCount()))
    return firstProperties(settings, nodes, name, draft)
  }

  /** Returns the draft of a bucket that nobody has opened. Unlike opening it, inspecting it never fails. */
  assumed(name: string): Draft {
    const draft = { asked: {}, defaults: this.settings.passed ?? {} }
    const isValid = attempt(() => this.propertiesOf(name, draft)) !== undefined
    return isValid ? draft : { asked: {}, defaults: defaultsOf(this.settings.defaults) }
  }

  /** Ends the drafts that have options, and allows no new ones. */
  endAllWithOptions(): void {
    this.mayHaveOptions = false
    for (const [name, { asked }] of this) if (Object.keys(asked).length > 0) this.delete(name)
  }
}
