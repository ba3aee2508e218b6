// Validates the keys of one bucket, and converts them to internal keys.
//
// Invariant: a new request uses the bucket's current generation (base/internal-key.ts), even after another
// process has taken over the nodes.

import { bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import { KeyWords } from '../../core/ring/key-words.js'
import type { Generations } from '../../runtime/shared/generations.js'
import type { KeyInput } from '../api/api.js'
import { keyText } from '../arguments/keys.js'
import type { BackgroundCore } from '../cluster/core.js'

export class BucketKeys {
  /** The key that `prepare` last packed and hashed. It is overwritten by the next call. */
  words: KeyWords
  /** The generation of the bucket that `words` belongs to. */
  generation = 0
  /** The current nodes' generation table, and the value of its `changes` for which the prefix is valid. */
  private generations: Generations
  private changes = 0
  private currentPrefix: string
  /** The offset of the bucket's counters, looked up on first use. */
  private place: number | undefined

  constructor(
    private readonly core: BackgroundCore,
    private readonly bucket: string,
  ) {
    this.generations = core.current.generations
    this.currentPrefix = bucketPrefix(bucket)
    this.words = new KeyWords(this.currentPrefix)
  }

  /** The prefix of all internal keys in the current generation. */
  get prefix(): string {
    const { generations } = this.core.current
    if (generations !== this.generations || generations.changes !== this.changes) this.findGeneration()
    return this.currentPrefix
  }

  /** The offset of the bucket's counters, to pass to the meter. */
  get counts(): number {
    if (this.core.current.generations !== this.generations) this.findGeneration()
    this.place ??= this.core.current.meter.bucket(this.bucket)
    return this.place
  }

  private findGeneration(): void {
    const { generations } = this.core.current
    if (generations !== this.generations) this.place = undefined
    this.generations = generations
    this.changes = generations.changes
    this.generation = generations.of(this.bucket)
    const prefix = bucketPrefix(this.bucket, this.generation)
    if (prefix === this.currentPrefix) return
    this.currentPrefix = prefix
    this.words = new KeyWords(prefix, new KeyWords(bucketPrefix(this.bucket)))
  }

  /** Validates a key, packs and hashes it into `words`, and returns it as a binary string. */
  prepare(key: KeyInput): string {
    const { core } = this
    const { generations } = core.current
    if (generations !== this.generations || generations.changes !== this.changes) this.findGeneration()
    const isCommon = typeof key === 'string' && key.length > 0 && key.length <= limits.keyBytesMax
    // Most keys are ASCII, and are therefore binary strings already.
    if (isCommon && core.current.hashKey(this.words, key) < 0x80) return key
    const text = keyText(key)
    core.current.hashKey(this.words, text)
    return text
  }

  /** Like `prepare`, for a valid key that is a binary string already. */
  prepareText(text: string): void {
    const { generations } = this.core.current
    if (generations !== this.generations || generations.changes !== this.changes) this.findGeneration()
    this.core.current.hashKey(this.words, text)
  }

  /** Returns the internal key for a string that `prepare` has returned. */
  internal(text: string): Key {
    return (this.currentPrefix + text) as Key
  }
}
