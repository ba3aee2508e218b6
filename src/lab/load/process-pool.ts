// Starts the client processes of a run. They map the memory of one ledger, so each read is checked against
// the writes of all processes. A call to a process that has exited fails.

import { expose, wrap } from 'comlink'
import { canMapMemory } from '../../base/system/shared-memory.js'
import { MemoryFile, nameOf } from '../../base/system/shared-pages.js'
import { loaderFlags } from '../../runtime/threads/thread-flags.js'
import { startChild, whileAlive } from './child-process.js'
import type { ClientControl } from './client.js'
import type { PartResult, ReportSecond } from './client-loop.js'
import type { Clients } from './client-pool.js'
import type { ProcessTask } from './client-process.js'
import type { ClientSettings, Part } from './client-settings.js'
import type { LedgerMemory } from './ledger/key-table.js'
import { optionError } from './option-error.js'
import { processEndpoint } from './process-endpoint.js'
import type { Address } from './targets/connection.js'

export function startClientProcesses(
  settings: ClientSettings,
  workload: string,
  address: Address,
  memory: LedgerMemory | undefined,
): Clients {
  const { file, ledger } = memory === undefined ? {} : shareLedger(memory)
  const started = Array.from({ length: settings.clients }, (_, client) =>
    startProcess({ client, settings, workload, address, ledger }),
  )
  return {
    clients: started.map(({ control }) => control),
    pids: started.map(({ pid }) => pid),
    end: async () => {
      await Promise.all(started.map(({ stop }) => stop()))
      file?.close()
    },
  }
}

/** A new ledger consists of zeros, so an empty file of its size can take its place. */
function shareLedger(memory: LedgerMemory): { file: MemoryFile; ledger: ProcessTask['ledger'] } {
  const obstacle = canMapMemory()
  if (obstacle !== undefined)
    throw optionError(
      'processes',
      `client processes need shared memory to verify their reads, but ${obstacle}: use --threads`,
    )
  const file = new MemoryFile()
  const bytes = memory.buffer.byteLength
  return { file, ledger: { ...memory, buffer: nameOf(file.descriptor, file.add(bytes), bytes) } }
}

function startProcess(task: ProcessTask): { control: ClientControl; pid: number; stop(): Promise<void> } {
  const program = new URL('./client-process.js', import.meta.url)
  const { child, died, stop } = startChild(program, 'a client process of the load generator', {
    execArgv: loaderFlags(),
    // With --json, `process.stdout` is standard error. In a worker thread, it has no descriptor.
    stdio: ['inherit', process.stdout.fd ?? 'inherit', 'inherit', 'ipc'],
  })
  child.send?.(task, () => {})
  const remote = wrap<ClientControl & { run(part: Part): Promise<PartResult> }>(
    processEndpoint(child, 'control'),
  )
  let onSecond: ReportSecond = async () => {}
  expose((...second: Parameters<ReportSecond>) => onSecond(...second), processEndpoint(child, 'seconds'))
  const run: ClientControl['run'] = (part, reportSecond) => {
    onSecond = reportSecond
    return remote.run(part)
  }
  return { control: whileAlive<ClientControl>(remote, died, { run }), pid: child.pid as number, stop }
}
