// The random choices of the model test. They depend only on the seed and the number of the run.

import { randomBelow, seededRandom } from '../../dist/base/random.js'

export const hour = 3_600_000
export const MiB = 2 ** 20

export class Choices {
  constructor(seed, stream) {
    this.random = seededRandom(seed, stream)
  }

  below(count) {
    return randomBelow(this.random, count)
  }

  oneOf(...all) {
    return all[this.below(all.length)]
  }

  /** Returns up to `count` different keys. A few keys are chosen far more often than the rest. */
  keys(count) {
    const key = () => this.oneOf('a', 'b') + this.below(this.oneOf(5, 50, 200))
    return [...new Set(Array.from({ length: count }, key))]
  }

  /** Returns one of the two keys that are reused hundreds of times. */
  hotKey() {
    return this.oneOf('a0', 'b0')
  }

  /** Every choice has r + w > n, so that a read must see each acknowledged write. */
  quorums() {
    const [n, r, w] = this.oneOf([3, 2, 2], [3, 2, 2], [3, 1, 3], [3, 3, 1], [2, 1, 2], [1, 1, 1], [1, 1, 1])
    return { n, r, w }
  }

  indexes() {
    return this.oneOf({}, { by: ['group', 'score'] }, { by: ['group', 'id'] })
  }

  /** No kind of bucket is more likely than the one that takes the cluster's defaults. */
  bucketOptions() {
    const latest = { conflicts: 'last-write-wins', indexes: this.indexes() }
    const exact = { ...latest, exact: true, durability: 'disk', n: 3, r: 2, w: 2 }
    return this.oneOf({}, {}, latest, { ...latest, ...this.quorums() }, exact, exact, this.quorums())
  }

  homedOptions() {
    const mode = this.oneOf({}, {}, { conflicts: 'last-write-wins' }, { exact: true, n: 3, r: 2, w: 2 })
    return { ...mode, home: 'all', durability: 'disk' }
  }
}
