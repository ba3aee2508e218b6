// Latencies as plain data. The histograms of Node.js neither expose their counts nor pass between processes,
// so a client process records into these counts, and the calling thread converts them.
//
// Invariant: latencies are rounded to the buckets of `newHistogram`, so the results are the same.

import type { RecordableHistogram } from 'node:perf_hooks'

/** A histogram of three digits keeps the highest 11 bits of a value, but never the lowest 4. */
const subBuckets = 2 ** 11
const shiftMin = 4

export class LatencyCounts {
  count = 0
  readonly byNanos = new Map<number, number>()

  record(nanos: number): void {
    const width = (1 << Math.max(shiftMin, 32 - Math.clz32(nanos / subBuckets))) >>> 0
    const rounded = Math.floor(nanos / width) * width || 1
    this.byNanos.set(rounded, (this.byNanos.get(rounded) ?? 0) + 1)
    this.count++
  }

  reset(): void {
    this.byNanos.clear()
    this.count = 0
  }
}

/** Recording a count above this takes longer than doubling a histogram. */
const repeatsMax = 1024

/** A histogram records only one value per call, so high counts are built by doubling, bit by bit. */
export function addCounts(
  sum: RecordableHistogram,
  { byNanos }: LatencyCounts,
  newHistogram: () => RecordableHistogram,
): void {
  const frequent: [nanos: number, count: number][] = []
  for (const [nanos, count] of byNanos) {
    if (count > repeatsMax) frequent.push([nanos, count])
    else for (let left = count; left > 0; left--) sum.record(nanos)
  }
  if (frequent.length === 0) return
  const [built, copy] = [newHistogram(), newHistogram()]
  const highest = frequent.reduce((most, [, count]) => Math.max(most, count), 0)
  for (let bit = 2 ** Math.floor(Math.log2(highest)); bit >= 1; bit /= 2) {
    copy.reset()
    copy.add(built)
    built.add(copy)
    for (const [nanos, count] of frequent) if (Math.floor(count / bit) % 2 === 1) built.record(nanos)
  }
  sum.add(built)
}
