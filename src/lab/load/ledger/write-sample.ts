// An evenly spaced sample of one client's acknowledged writes, for a workload that merges its values. After
// the run, the workload is asked whether each key still contains them.

import type { Millis } from '../../../base/units.js'
import type { Operation } from '../workload.js'

const writesMax = 50_000

export interface SampledWrite {
  readonly key: string
  readonly operation: Operation
  readonly began: Millis
}

export class WriteSample {
  writes: SampledWrite[] = []
  private seen = 0
  /** One in every `stride` writes is kept. */
  private stride = 1

  add(write: SampledWrite): void {
    if (++this.seen % this.stride !== 0 || this.writes.push(write) <= writesMax) return
    this.writes = this.writes.filter((_, at) => at % 2 === 0)
    this.stride *= 2
  }
}
