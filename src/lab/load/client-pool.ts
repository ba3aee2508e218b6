// Starts the client threads of a run in a Piscina pool, and calls them through Comlink. A call to a thread
// that has died fails with the error that killed it.

import { startThreads } from './thread-pool.js'
import '../../runtime/threads/control.js'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import { type Endpoint, proxy, type Remote, releaseProxy, wrap } from 'comlink'
import { RingspunError } from '../../base/errors.js'
import { transferring } from '../../runtime/threads/thread-pool.js'
import { whileAlive } from './child-process.js'
import type { ClientControl } from './client.js'
import type { ClientSettings } from './client-settings.js'
import type { ClientTask } from './client-thread.js'
import type { LedgerMemory } from './ledger/key-table.js'
import type { Address } from './targets/connection.js'

export interface Clients {
  readonly clients: readonly ClientControl[]
  /** The IDs of the client processes. Undefined if the clients run in this process. */
  readonly pids?: readonly number[]
  end(): Promise<void>
}

export function startClientThreads(
  settings: ClientSettings,
  workload: string,
  address: Address,
  memory: LedgerMemory | undefined,
  metronomes: readonly MessagePort[],
): Clients {
  const { clients: count } = settings
  const pool = startThreads(new URL('./client-thread.js', import.meta.url), 'runClient', count)
  const remotes: Remote<ClientControl>[] = []
  const clients = Array.from({ length: count }, (_, client) => {
    const { port1, port2 } = new MessageChannel()
    const metronome = metronomes[client]
    const task: ClientTask = { client, settings, workload, address, memory, port: port2, metronome }
    const transferList = metronome === undefined ? [port2] : [port2, metronome]
    // The task completes normally only after `close`.
    const died = new Promise<never>((_, reject) => {
      pool.run(task, transferring(transferList)).catch((cause: Error) => {
        const reason = `a client thread of the load generator failed: ${cause.message}`
        reject(new RingspunError('load-failed', reason, {}, cause))
      })
    })
    // Every pending call reports the error.
    died.catch(() => {})
    const remote = wrap<ClientControl>(port1 as unknown as Endpoint)
    remotes.push(remote)
    return whileAlive<ClientControl>(remote, died, { run: (part, report) => remote.run(part, proxy(report)) })
  })
  return {
    clients,
    end: async () => {
      for (const remote of remotes) remote[releaseProxy]()
      await pool.destroy()
    },
  }
}
