// The entry point of a client thread, which runs in a Piscina pool.

import type { MessagePort } from 'node:worker_threads'
import { type Endpoint, expose } from 'comlink'
import '../../runtime/threads/control.js'
import type { Millis } from '../../base/units.js'
import { Client, type ClientControl } from './client.js'
import type { LedgerMemory } from './ledger/key-table.js'
import type { ClientSettings } from './options.js'
import type { Address } from './targets/connection.js'
import { connectTo } from './targets/open.js'
import { makeWorkload } from './workload-source.js'

export interface ClientTask {
  readonly client: number
  readonly settings: ClientSettings
  readonly workload: string
  readonly address: Address
  readonly memory: LedgerMemory | undefined
  /** The port on which the calling thread controls this client. */
  readonly port: MessagePort
  /** The port on which the metronome wakes the client of an open loop. */
  readonly metronome: MessagePort | undefined
}

/** Runs a client, and resolves when it is closed. */
export function runClient({
  client,
  settings,
  workload,
  address,
  memory,
  port,
  metronome,
}: ClientTask): Promise<void> {
  const own = new Client({
    client,
    settings,
    memory,
    makeWorkload: (made) => makeWorkload(workload, settings.templates, made),
    connect: (bucket) => connectTo(address, bucket),
  })
  metronome?.on('message', (sentAt: Millis) => own.tick(sentAt))
  return new Promise((resolve) => {
    const control: ClientControl = {
      prepare: () => own.prepare(),
      preload: () => own.preload(),
      confirm: () => own.confirm(),
      run: (part, reportSecond) => own.run(part, reportSecond),
      end: () => own.end(),
      check: (hasEvicted) => own.check(hasEvicted),
      close: async (cleaning) => {
        try {
          await own.close(cleaning)
        } finally {
          metronome?.close()
          // The response to `close` must be sent before the task ends.
          setImmediate(resolve)
        }
      },
    }
    expose(control, port as unknown as Endpoint)
    port.start()
  })
}
