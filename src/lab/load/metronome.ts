// Starts the metronome of an open loop, and hands each client the port that wakes it.

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { Piscina } from 'piscina'
import type { Millis } from '../../base/units.js'
import type { ClientSettings, Part } from './options.js'

export interface Metronome {
  /** One for each client. A message says that requests are due, and when it was sent. */
  readonly ports: readonly MessagePort[]
  start(part: Part): void
  end(): Promise<void>
}

export async function startMetronome(settings: ClientSettings): Promise<Metronome> {
  const channels = Array.from({ length: settings.clients }, () => new MessageChannel())
  const pool = new Piscina({
    filename: new URL('./metronome-thread.js', import.meta.url).href,
    minThreads: 1,
    maxThreads: 1,
    atomics: 'disabled',
  })
  const ports = channels.map(({ port2 }) => port2)
  await pool.run({ settings, ports }, { name: 'connect', transferList: ports })
  return {
    ports: channels.map(({ port1 }) => port1),
    start: (part) => {
      // The thread may be ended before the part is over.
      pool.run(part, { name: 'keepTime' }).catch(() => {})
    },
    end: () => pool.destroy(),
  }
}

// When the metronome released each request of an open loop. On a busy machine it wakes late, and what is due in the meantime is
// released together.

export class WakeUps {
  /** Times of wake-ups that requests may still belong to, in order. */
  private times: Millis[] = []
  private next = 0

  note(time: Millis): void {
    if (this.next > 1024) {
      this.times = this.times.slice(this.next)
      this.next = 0
    }
    this.times.push(time)
  }

  /** Of the request that was due at this time. Later calls ask for later requests. */
  releaseOf(due: Millis): Millis {
    while (this.next < this.times.length && (this.times[this.next] as Millis) < due) this.next++
    // Without a wake-up the client has found by itself that the request is due.
    return this.times[this.next] ?? due
  }
}
