// The thread that makes a backup. To read and compress a million objects takes seconds of processor time, which the threads of the application
// keep for requests. Its program is that of a holder, which has all of this.

import type { Summary } from '../../backup/frames.js'
import { givePieces } from '../../runtime/threads/aside.js'
import type { MessagePort } from '../../runtime/threads/rendezvous.js'
import type { ClusterHandle } from '../api.js'
import { attach } from '../attach/attached-cluster.js'
import { backupOf } from './backup.js'

export interface BackupTask {
  readonly handle: ClusterHandle
  readonly only: string | undefined
}

export function giveBackup({
  handle,
  only,
  port,
}: BackupTask & { readonly port: MessagePort }): Promise<void> {
  return givePieces(port, framesOf(handle, only, port))
}

async function* framesOf(
  handle: ClusterHandle,
  only: string | undefined,
  port: MessagePort,
): AsyncGenerator<Buffer, Summary & { readonly bytes: number }> {
  const cluster = await attach(handle)
  // The reader may have stopped, and never ask for more.
  const forget = cluster.core.atClose(() => port.close())
  try {
    return yield* backupOf(cluster, only)
  } finally {
    forget()
    await cluster.close()
  }
}
