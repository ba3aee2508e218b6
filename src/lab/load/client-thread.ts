// The entry point of a client thread, which runs in a Piscina pool.

import type { MessagePort } from 'node:worker_threads'
import { type Endpoint, expose } from 'comlink'
import '../../runtime/threads/control.js'
import type { Millis } from '../../base/units.js'
import { type CleanupScope, Client, type ClientParts } from './client.js'
import type { Address } from './targets/connection.js'
import { connectTo } from './targets/open.js'
import { makeWorkload } from './workload-source.js'

export interface ClientTask extends Omit<ClientParts, 'makeWorkload' | 'connect'> {
  readonly workload: string
  readonly address: Address
  /** The port on which the calling thread controls this client. */
  readonly port: MessagePort
  /** The port on which the metronome wakes the client of an open loop. */
  readonly metronome: MessagePort | undefined
}

/** Runs a client, and resolves when it is closed. */
export function runClient({ workload, address, port, metronome, ...parts }: ClientTask): Promise<void> {
  return new Promise((resolve) => {
    class ThreadClient extends Client {
      override close(cleaning: CleanupScope): Promise<void> {
        return super.close(cleaning).finally(() => {
          metronome?.close()
          // The response to `close` must be sent before the task ends.
          setImmediate(resolve)
        })
      }
    }
    const own = new ThreadClient({
      ...parts,
      makeWorkload: (made) => makeWorkload(workload, parts.settings.templates, made),
      connect: (bucket) => connectTo(address, bucket),
    })
    metronome?.on('message', (sentAt: Millis) => own.tick(sentAt))
    expose(own, port as unknown as Endpoint)
    port.start()
  })
}
