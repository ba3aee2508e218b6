// Counts the calls of each command, for the section `commandstats` of INFO. Reading the clock twice would
// slow down the fastest commands, so only a sample of the calls is timed.

import type { Reply } from '../resp/reply.js'

/** The first calls of a command are all timed, and then one call in this many. */
const sampleEvery = 32

interface Counted<Session> {
  readonly name: string
  run(session: Session, args: readonly Buffer[]): Reply | Promise<Reply>
}

interface Counts {
  calls: number
  /** The estimated time for which the calls kept the server's thread busy. */
  busyMs: number
  rejected: number
  failed: number
}

const newCounts = (): Counts => ({ calls: 0, busyMs: 0, rejected: 0, failed: 0 })

export class CommandStats {
  private readonly counts = new Map<string, Counts>()

  /** Runs a command, and counts the call. */
  run<Session>(command: Counted<Session>, session: Session, args: readonly Buffer[]): Reply | Promise<Reply> {
    const counts = this.counts.getOrInsertComputed(command.name, newCounts)
    const calls = ++counts.calls
    if (calls > sampleEvery && calls % sampleEvery !== 0) return command.run(session, args)
    const startedAt = performance.now()
    try {
      return command.run(session, args)
    } finally {
      counts.busyMs += (performance.now() - startedAt) * (calls > sampleEvery ? sampleEvery : 1)
    }
  }

  /** Counts an error reply. A command is `rejected` before it runs, and has `failed` if it ran. */
  countError({ name }: { readonly name: string }, kind: 'rejected' | 'failed'): void {
    this.counts.getOrInsertComputed(name, newCounts)[kind]++
  }

  reset(): void {
    this.counts.clear()
  }

  /** Returns the lines of INFO, in the format of Redis 7. */
  lines(): (readonly [name: string, value: string])[] {
    return Array.from(this.counts, ([name, { calls, busyMs, rejected, failed }]) => {
      const usec = Math.round(busyMs * 1000)
      const perCall = (usec / Math.max(1, calls)).toFixed(2)
      const errors = `rejected_calls=${rejected},failed_calls=${failed}`
      return [`cmdstat_${name}`, `calls=${calls},usec=${usec},usec_per_call=${perCall},${errors}`]
    })
  }
}
