// Records a run as readable lines, and as a digest that must be identical for two runs of the same seed. The
// digest also covers the lines that are not kept.

import { crc32 } from 'node:zlib'
import { describeEnvelope } from '../../core/protocol/describe.js'
import type { Envelope } from '../../core/protocol/envelope.js'

const linesMax = 100_000

export class Transcript {
  readonly lines: string[] = []
  private sum = 0
  private count = 0

  constructor(private readonly kept: 'lines' | 'digest' = 'lines') {}

  envelope(at: number, envelope: Envelope): void {
    if (this.kept === 'lines') return this.note(at, describeEnvelope(envelope))
    const { from, to, request, message } = envelope
    this.count++
    // Hash only the addresses, the time and the length of the type. That is cheap, and differs as soon as two
    // runs diverge.
    const sum = Math.imul(this.sum ^ (at * 1000), 0x01000193) ^ (from.node * 256 + to.node)
    this.sum = Math.imul(sum ^ request ^ (message.type.length << 16), 0x85ebca6b) >>> 0
  }

  note(at: number, line: string): void {
    const text = `${at.toFixed(3)} ${line}`
    this.sum = crc32(text, this.sum)
    this.count++
    if (this.kept === 'lines' && this.lines.length < linesMax) this.lines.push(text)
  }

  /** The digest, which is the same for identical runs. */
  get digest(): string {
    return `${this.count}:${this.sum.toString(16).padStart(8, '0')}`
  }

  toString(): string {
    return this.lines.join('\n')
  }
}
