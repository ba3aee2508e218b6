// Decides where the clients of a run live: in processes, in threads, or in the calling thread.

import type { Millis } from '../../base/units.js'
import { Client } from './client.js'
import { type Clients, startClientThreads } from './client-pool.js'
import type { ClientSettings } from './client-settings.js'
import { createLedgerMemory, type LedgerMemory } from './ledger/key-table.js'
import type { Metronome } from './metronome.js'
import { optionError } from './option-error.js'
import type { RunSettings } from './options.js'
import { startClientProcesses } from './process-pool.js'
import type { Target } from './targets/connection.js'
import { makeWorkload } from './workload-source.js'

/** A later run may verify kept values, so they are marked even without verification, but not tracked. */
function ledgerMemoryFor({ isVerified, keep, keys }: ClientSettings): LedgerMemory | undefined {
  if (isVerified) return createLedgerMemory(keys)
  return keep ? { ...createLedgerMemory(1, 1), share: 0 } : undefined
}

export function startClients(
  { client: settings, workload }: RunSettings,
  target: Target,
  metronome: Metronome | undefined,
): Clients {
  const ports = metronome?.ports ?? []
  const memory = ledgerMemoryFor(settings)
  if (settings.usesProcesses) {
    if (target.address === undefined || target.address.type === 'cluster')
      throw optionError(
        'processes',
        'other processes cannot reach a cluster in this process: use --threads, or add shared=true to the target',
      )
    if (typeof workload === 'string') return startClientProcesses(settings, workload, target.address, memory)
    throw optionError(
      'processes',
      'a workload object runs in the calling thread: give the path of its module to use processes',
    )
  }
  if (typeof workload === 'string' && target.address !== undefined) {
    return startClientThreads(settings, workload, target.address, memory, ports)
  }
  if (settings.clients > 1) {
    const reason =
      typeof workload === 'string'
        ? 'only the thread that opened a cluster can share it with client threads'
        : 'a workload object runs in the calling thread: give the path of its module to use more threads'
    throw optionError('threads', `threads must be 1: ${reason}`)
  }
  const client = new Client({
    client: 0,
    settings,
    memory,
    makeWorkload: (made) => makeWorkload(workload, settings.templates, made),
    connect: (bucket) => target.connect(bucket),
  })
  ports[0]?.on('message', (sentAt: Millis) => client.tick(sentAt))
  return { clients: [client], end: async () => ports[0]?.close() }
}
