// Takes one sample a second, keeps the last few minutes of them, and sends them to all open dashboards as
// server-sent events. A newly opened dashboard first receives that history.
//
//     start (history), then sample every second, then end
//     full, if too many dashboards are open
//
// Invariant: a dashboard that does not read its events is disconnected, and holds no more than
// `unreadBytesMax` of memory.

import type { ServerResponse } from 'node:http'
import { limits } from '../base/limits.js'
import type { MonitorSource, Sample } from './source.js'

const sampleEveryMs = 1000
/** The number of samples that a new dashboard receives, which covers five minutes. */
const historyMax = 300
const eventsMax = 30
const unreadBytesMax = 4 * 1024 * 1024

type At<T> = readonly [at: number, value: T]

export class Broadcast {
  private readonly streams = new Set<ServerResponse>()
  private readonly history: At<Sample['values']>[] = []
  private readonly events: At<string>[] = []
  private last: Sample | undefined
  private readonly timer: NodeJS.Timeout
  private hasFailed = false

  constructor(
    private readonly source: MonitorSource,
    private readonly log: (text: string) => void,
  ) {
    this.timer = setInterval(() => this.sample(), sampleEveryMs)
    this.timer.unref()
    this.sample()
  }

  private sample(): void {
    let sample: Sample
    try {
      sample = this.source.sample()
    } catch (error) {
      // The cluster may be closing, and that must not crash the application.
      if (!this.hasFailed) this.log(`cannot read metrics for the dashboard: ${(error as Error).message}`)
      this.hasFailed = true
      return
    }
    this.hasFailed = false
    const at = Date.now()
    this.last = sample
    keep(this.history, [at, sample.values], historyMax)
    for (const text of sample.events) keep(this.events, [at, text], eventsMax)
    if (this.streams.size > 0) this.send('sample', { at, ...sample })
  }

  /** Subscribes this response to the events. */
  add(stream: ServerResponse): void {
    if (this.streams.size >= limits.livePagesMax) {
      // Report this as an event, because `EventSource` does not expose the HTTP status.
      stream.end(eventText('full', limits.livePagesMax))
      return
    }
    this.streams.add(stream)
    stream.on('close', () => this.streams.delete(stream))
    const { title, panels, keys } = this.source
    const { history, events, last } = this
    // The browser reconnects after this many milliseconds.
    stream.write('retry: 1000\n\n')
    stream.write(eventText('start', { title, panels, history, events, last, hasKeys: keys !== undefined }))
  }

  private send(name: string, data: unknown): void {
    const text = eventText(name, data)
    for (const stream of this.streams) {
      if (stream.writableLength > unreadBytesMax) stream.destroy()
      else stream.write(text)
    }
  }

  /** Notifies all dashboards that the server is shutting down. */
  close(): void {
    clearInterval(this.timer)
    for (const stream of this.streams) stream.end(eventText('end', null))
  }
}

function keep<T>(all: T[], one: T, max: number): void {
  all.push(one)
  if (all.length > max) all.shift()
}

/** Formats an event. The JSON contains no newlines, so the data fits on one line. */
function eventText(name: string, data: unknown = null): string {
  return `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`
}
