// Logs warnings about misbehaving clients, with a rate limit so that one client cannot flood the log.
//
// Invariant: a warning is one line of printable text, whatever the client has sent.

import type { Millis } from '../base/units.js'

const linesMax = 60
const windowMs: Millis = 60_000

export class ClientWarnings {
  private windowEnds: Millis = 0
  private lines = 0

  constructor(private readonly log: (level: 'warn', text: string) => void) {}

  /** Logs up to `linesMax` lines a minute. The next minute's first warning includes the number dropped. */
  warn(text: string): void {
    const now = Date.now()
    if (now >= this.windowEnds) {
      if (this.lines > linesMax)
        this.log(
          'warn',
          `redis: ${this.lines - linesMax} more warnings about clients were dropped in the last minute`,
        )
      this.lines = 0
      this.windowEnds = now + windowMs
    }
    if (++this.lines <= linesMax) this.log('warn', text.replace(/\p{Cc}/gu, '?'))
  }
}
