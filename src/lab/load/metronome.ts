// Starts the metronome, the thread that paces an open loop, and gives each client the port on which it is
// woken.

import { MessageChannel, type MessagePort } from 'node:worker_threads'
import type { Millis } from '../../base/units.js'
import { transferring } from '../../runtime/threads/thread-pool.js'
import type { ClientSettings, Part } from './client-settings.js'
import { startThreads } from './thread-pool.js'

export interface Metronome {
  /** One port per client. A message means that requests are due, and contains the time it was sent. */
  readonly ports: readonly MessagePort[]
  start(part: Part): void
  end(): Promise<void>
}

/** With `only`, the metronome wakes just that client, as in a client process. */
export async function startMetronome(settings: ClientSettings, only?: number): Promise<Metronome> {
  const channels = Array.from(
    { length: only === undefined ? settings.clients : 1 },
    () => new MessageChannel(),
  )
  const pool = startThreads(new URL('./metronome-thread.js', import.meta.url), 'connect', 1)
  const ports = channels.map(({ port2 }) => port2)
  await pool.run({ settings, ports, firstClient: only ?? 0 }, transferring(ports))
  return {
    ports: channels.map(({ port1 }) => port1),
    start: (part) => {
      // The thread may be terminated before the part is over.
      pool.run(part, { name: 'keepTime' }).catch(() => {})
    },
    end: () => pool.destroy(),
  }
}

// Records when the metronome released each request of an open loop. On a busy machine the metronome wakes
// late, and all requests that fell due in the meantime are released together.

export class WakeUps {
  /** The wake-up times that may still have unsent requests, in ascending order. */
  private times: Millis[] = []
  private next = 0

  note(time: Millis): void {
    if (this.next > 1024) {
      this.times = this.times.slice(this.next)
      this.next = 0
    }
    this.times.push(time)
  }

  /** Returns the release time of the request due at `due`. Calls must be in ascending order of `due`. */
  releaseOf(due: Millis): Millis {
    while (this.next < this.times.length && (this.times[this.next] as Millis) < due) this.next++
    // If there was no wake-up, the client noticed by itself that the request was due.
    return this.times[this.next] ?? due
  }
}
