// The thread that creates a backup. Reading and compressing a million objects takes seconds of CPU time,
// which the application's threads need for requests. It runs the holder's program, which contains all of this
// code.

import { sendChunks } from '../../runtime/threads/background-thread.js'
import type { MessagePort } from '../../runtime/threads/rendezvous.js'
import type { Summary } from '../../storage/backup/frames.js'
import type { ClusterHandle, ClusterOptions } from '../api/api.js'
import type { ClusterBase } from '../cluster/cluster-base.js'
import { backupOf } from './backup.js'

/** A handle to attach to, or the options with which to open a shared cluster. */
export type BackupSource = ClusterHandle | ClusterOptions

export interface BackupTask {
  readonly source: BackupSource
  readonly only: string | undefined
  readonly skipsCorrupt?: boolean
}

type Open = (source: BackupSource) => Promise<ClusterBase>

export function giveBackup(task: BackupTask & { readonly port: MessagePort }, open: Open): Promise<void> {
  return sendChunks(task.port, framesOf(task, task.port, open))
}

async function* framesOf(
  { source, only, skipsCorrupt }: BackupTask,
  port: MessagePort,
  open: Open,
): AsyncGenerator<Buffer, Summary & { readonly bytes: number }> {
  const cluster = await open(source)
  // The reader may have stopped, and may never ask for more.
  const unsubscribe = cluster.core.atClose(() => port.close())
  try {
    return yield* backupOf(cluster, only, skipsCorrupt)
  } finally {
    unsubscribe()
    await cluster.close()
  }
}
