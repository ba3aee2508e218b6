// Writes latencies in the HdrHistogram interval log format. Each second has one untagged line for all
// operations, and one tagged line per operation type. Values are in nanoseconds.
//
// Node.js cannot encode its histograms in that format, so the clients record each latency a second time, in
// a histogram of the library. This file is loaded only if a log was requested.

import { writeFileSync } from 'node:fs'
import hdr, { type Histogram } from 'hdr-histogram-js'
import { probeWritable } from '../../base/system/writable.js'
import type { Millis } from '../../base/units.js'
import { type EncodedHistogram, nanosMax, nanosOf } from './measured.js'
import { optionError } from './option-error.js'

/** By convention, the column with an interval's maximum is in milliseconds. */
const nanosPerMilli = 1e6

function newHistogram(): Histogram {
  return hdr.build({ highestTrackableValue: nanosMax, numberOfSignificantValueDigits: 3, autoResize: false })
}

/** One histogram per operation type, for the current interval. */
export class IntervalRecorder {
  readonly histograms = new Map<string, Histogram>()

  histogramOf(type: string): Histogram {
    let histogram = this.histograms.get(type)
    if (histogram === undefined) {
      histogram = newHistogram()
      this.histograms.set(type, histogram)
    }
    return histogram
  }

  record(type: string, ms: Millis): void {
    this.histogramOf(type).recordValue(nanosOf(ms))
  }

  /** Ends the interval. */
  take(): EncodedHistogram[] {
    return [...this.histograms].map(([type, histogram]) => {
      const base64 = hdr.encodeIntoCompressedBase64(histogram)
      histogram.reset()
      return { type, base64 }
    })
  }
}

export class HistogramLog {
  /** Why the log is incomplete. A full disk must not cost the run its report. */
  problem: string | undefined
  private text = ''
  private isStarted = false
  private readonly writer = new hdr.HistogramLogWriter((line) => {
    this.text += line
  })

  constructor(private readonly path: string) {
    try {
      probeWritable(path)
    } catch (error) {
      throw optionError('histogramLog', describeFailure(error), error)
    }
  }

  /** Merges the clients' histograms of one second, and appends them. The first call replaces the file. */
  append(second: number, ms: Millis, encoded: readonly EncodedHistogram[]): void {
    const { writer } = this
    const flag = this.isStarted ? 'a' : 'w'
    if (!this.isStarted) {
      this.isStarted = true
      writer.outputLogFormatVersion()
      writer.outputComment(`[StartTime: ${((Date.now() - ms) / 1000).toFixed(3)} (seconds since epoch)]`)
      writer.outputLegend()
    }
    const all = newHistogram()
    const byType = new IntervalRecorder()
    for (const { type, base64 } of encoded)
      byType.histogramOf(type).add(hdr.decodeFromCompressedBase64(base64))
    for (const [type, histogram] of byType.histograms) {
      all.add(histogram)
      histogram.tag = type.replace(/[\s,\p{C}]/gu, '_')
    }
    for (const histogram of [all, ...byType.histograms.values()])
      writer.outputIntervalHistogram(histogram, second, second + ms / 1000, nanosPerMilli)
    try {
      writeFileSync(this.path, this.text, { flag })
    } catch (error) {
      this.problem ??= describeFailure(error)
    }
    this.text = ''
  }
}

function describeFailure(error: unknown): string {
  return `cannot write the histogram log: ${(error as Error).message}`
}
