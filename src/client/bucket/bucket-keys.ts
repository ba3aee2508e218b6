// Checks the keys of one bucket, and turns them into internal keys.
//
// Invariant: a request that begins uses the present generation of the bucket (base/internal-key.ts), also when other nodes have followed.

import { bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key } from '../../base/units.js'
import { KeyWords } from '../../core/ring/hash.js'
import type { Generations } from '../../runtime/shared/generations.js'
import type { KeyInput } from '../api.js'
import type { ClusterCore } from '../core.js'
import { keyText } from '../keys.js'

export class BucketKeys {
  /** The key of the current call, packed and hashed by `prepare`, until the next call. */
  words: KeyWords
  private readonly core: ClusterCore
  private readonly bucket: string
  /** The table of the present nodes, and the value of its `changes` for which the prefix holds. */
  private generations: Generations
  private changes = 0
  private currentPrefix: string
  /** The place of the bucket's counters, once it was asked for. */
  private place: number | undefined

  constructor(core: ClusterCore, bucket: string) {
    this.core = core
    this.bucket = bucket
    this.generations = core.generations
    this.currentPrefix = bucketPrefix(bucket)
    this.words = new KeyWords(this.currentPrefix)
  }

  /** What all internal keys begin with. */
  get prefix(): string {
    const { generations } = this.core
    if (generations !== this.generations || generations.changes !== this.changes) this.findGeneration()
    return this.currentPrefix
  }

  /** For the meter. */
  get counts(): number {
    if (this.core.generations !== this.generations) this.findGeneration()
    this.place ??= this.core.meter.bucket(this.bucket)
    return this.place
  }

  private findGeneration(): void {
    const { generations } = this.core
    if (generations !== this.generations) this.place = undefined
    this.generations = generations
    this.changes = generations.changes
    const prefix = bucketPrefix(this.bucket, generations.of(this.bucket))
    if (prefix === this.currentPrefix) return
    this.currentPrefix = prefix
    this.words = new KeyWords(prefix, new KeyWords(bucketPrefix(this.bucket)))
  }

  /** Checks a key, packs and hashes it into `words`, and returns its text. */
  prepare(key: KeyInput): string {
    const { core } = this
    const { generations } = core
    if (generations !== this.generations || generations.changes !== this.changes) this.findGeneration()
    const isCommon = typeof key === 'string' && key.length > 0 && key.length <= limits.keyBytesMax
    // Most keys are ASCII, which is its own binary string.
    if (isCommon && core.hashKey(this.words, key) < 0x80) return key
    const text = keyText(key)
    core.hashKey(this.words, text)
    return text
  }

  /** The internal key of a text that `prepare` has returned. */
  internal(text: string): Key {
    return (this.currentPrefix + text) as Key
  }
}
