// The entry point of a client process. In an open loop, it has a metronome of its own.
//
// Invariant: the process exits with its parent.

import { expose, wrap } from 'comlink'
import { openMemory } from '../../base/system/shared-memory.js'
import type { MemoryName } from '../../base/system/shared-pages.js'
import type { Millis } from '../../base/units.js'
import { Client, type Prepared } from './client.js'
import type { PartResult, ReportSecond } from './client-loop.js'
import type { Part } from './client-settings.js'
import type { ClientTask } from './client-thread.js'
import { LatencyCounts } from './latency-counts.js'
import type { LedgerMemory } from './ledger/key-table.js'
import { type Metronome, startMetronome } from './metronome.js'
import { followParent, processEndpoint } from './process-endpoint.js'
import { connectTo } from './targets/open.js'
import { makeWorkload } from './workload-source.js'

export interface ProcessTask extends Pick<ClientTask, 'client' | 'settings' | 'workload' | 'address'> {
  readonly ledger: (Omit<LedgerMemory, 'buffer'> & { readonly buffer: MemoryName }) | undefined
}

const reportSecond = wrap<ReportSecond>(processEndpoint(process, 'seconds'))

class ProcessClient extends Client {
  private metronome: Metronome | undefined

  constructor(private readonly task: ProcessTask) {
    const { client, settings, workload, address, ledger } = task
    super({
      client,
      settings,
      memory: ledger && { ...ledger, buffer: openMemory(ledger.buffer) },
      makeWorkload: (made) => makeWorkload(workload, settings.templates, made),
      connect: (bucket) => connectTo(address, bucket),
      newSamples: () => new LatencyCounts(),
    })
  }

  override async prepare(): Promise<Prepared> {
    const { settings, client } = this.task
    this.metronome = settings.arrivals && (await startMetronome(settings, client))
    this.metronome?.ports[0]?.on('message', (sentAt: Millis) => this.tick(sentAt))
    return super.prepare()
  }

  override run(part: Part): Promise<PartResult> {
    this.metronome?.start(part)
    return super.run(part, reportSecond)
  }
}

followParent()
process.once('message', (task: ProcessTask) =>
  expose(new ProcessClient(task), processEndpoint(process, 'control')),
)
