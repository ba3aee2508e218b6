// Records a run as readable lines, and as a digest that two runs of a seed must share. The digest also covers lines that are
// not kept.

import { crc32 } from 'node:zlib'
import { describeEnvelope } from '../../core/protocol/describe.js'
import type { Envelope } from '../../core/protocol/envelope.js'

const linesMax = 100_000

export class Transcript {
  readonly lines: string[] = []
  private readonly kept: 'lines' | 'digest'
  private sum = 0
  private count = 0

  constructor(kept: 'lines' | 'digest' = 'lines') {
    this.kept = kept
  }

  envelope(at: number, envelope: Envelope): void {
    if (this.kept === 'lines') return this.note(at, describeEnvelope(envelope))
    const { from, to, request, message } = envelope
    this.count++
    // Addresses, time and length of the type: cheap, and different as soon as two runs differ.
    const sum = Math.imul(this.sum ^ (at * 1000), 0x01000193) ^ (from.node * 256 + to.node)
    this.sum = Math.imul(sum ^ request ^ (message.type.length << 16), 0x85ebca6b) >>> 0
  }

  note(at: number, line: string): void {
    const text = `${at.toFixed(3)} ${line}`
    this.sum = crc32(text, this.sum)
    this.count++
    if (this.kept === 'lines' && this.lines.length < linesMax) this.lines.push(text)
  }

  /** Equal for equal runs. */
  get digest(): string {
    return `${this.count}:${this.sum.toString(16).padStart(8, '0')}`
  }

  toString(): string {
    return this.lines.join('\n')
  }
}
