// The life of a holder: a process that has the nodes of a data directory, for the processes that are attached. It ends some time after the
// last of them has left.
//
//     SIGTERM    it ends as soon as the last process has left: supervisors of services stop the application and its holder together
//     SIGINT     it ends now, in order, and the processes begin another holder. So does a second SIGTERM

import { writeSync } from 'node:fs'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import type { ClusterOptions } from '../client/api.js'
import { attach } from '../client/attach/attached-cluster.js'
import type { LocalCluster } from '../client/cluster.js'
import { openCluster } from '../client/open-cluster.js'
import { giveBackup } from '../client/operator/backup-thread.js'
import { writeError } from '../client/standard-error.js'
import { clearTimeout, setTimeout } from '../runtime/threads/clock.js'
import { prepareThreads, type ReadyThread } from '../runtime/threads/ready-threads.js'
import type { SharedClusterOptions } from './api.js'
import type { HolderOptions, Report } from './begin-holder.js'
import { HolderListener } from './holder-listener.js'
import { openShared } from './open.js'
import { offerCluster } from './serve-directory.js'

/** How long a new holder waits for the process that has begun it. */
const firstMsMax: Millis = 10_000

const standardOutput = 1

/**
 * Resolves when the cluster is closed. Fails when the directory was deleted: then the process must end at once. `threads` have begun for its
 * nodes.
 */
export async function holdDirectory(
  dir: string,
  options: HolderOptions,
  threads: readonly ReadyThread[],
): Promise<void> {
  prepareThreads(0, threads)
  const end = new End()
  const listener = new HolderListener({
    came: () => end.cancel(),
    left: (lingerMs) => end.after(Math.min(lingerMs, limits.lingerMsMax), 'the last client process has left'),
    asked: () => end.now('another process takes the directory over'),
    stop: () => end.now('ringspun stop'),
  })
  process.on('SIGTERM', () => end.whenLeft())
  process.on('SIGHUP', () => end.whenLeft())
  process.on('SIGINT', () => end.now('SIGINT'))
  const log: NonNullable<ClusterOptions['log']> = (level, text) => {
    writeError(`${new Date().toISOString()} ${level} ${text}`)
    listener.log(level, text)
  }
  let cluster: LocalCluster
  try {
    cluster = await openCluster({ ...options, dir, log }, undefined, (path) => offerCluster(path, listener))
  } catch (error) {
    report(failureOf(error))
    listener.close()
    throw error
  }
  const isAwaited = report({ state: 'open' })
  if (!listener.isUsed)
    end.after(isAwaited ? firstMsMax : 0, 'the process that started this holder never connected')
  listener.open(cluster, log)
  log('info', `process ${process.pid} holds the nodes of ${dir}`)
  const lost = new Promise<never>((_, reject) => {
    cluster.directoryLost = reject
  })
  const reason = await Promise.race([end.reason, lost])
  log('info', `${reason}: closing the cluster`)
  listener.refuse()
  await cluster.close().finally(() => listener.close())
}

/** A thread that makes a backup loads this program too, because it has all that such a thread needs. */
export function makeBackup(task: Parameters<typeof giveBackup>[0]): Promise<void> {
  return giveBackup(task, (source) =>
    'kind' in source ? attach(source) : openShared({ ...(source as SharedClusterOptions), log: () => {} }),
  )
}

function failureOf(error: unknown): Report {
  if (!(error instanceof RingspunError)) return { state: 'failed', reason: String(error), details: {} }
  return { state: 'failed', code: error.code, reason: error.message, details: error.details }
}

/** To the process that has begun this one. False: it has ended. */
function report(what: Report): boolean {
  try {
    writeSync(standardOutput, `${JSON.stringify(what)}\n`)
    return true
  } catch {
    return false
  }
}

/** When the holder ends, and why. */
class End {
  readonly reason: Promise<string>
  private resolve: (reason: string) => void = () => {}
  private timer: NodeJS.Timeout | undefined
  private isStopping = false
  private isEmpty = true

  constructor() {
    this.reason = new Promise((resolve) => {
      this.resolve = resolve
    })
  }

  now(reason: string): void {
    this.resolve(reason)
  }

  after(ms: Millis, reason: string): void {
    this.isEmpty = true
    clearTimeout(this.timer)
    this.timer = setTimeout(() => this.now(reason), this.isStopping ? 0 : ms)
  }

  cancel(): void {
    this.isEmpty = false
    clearTimeout(this.timer)
  }

  whenLeft(): void {
    if (this.isEmpty || this.isStopping) this.now('SIGTERM')
    this.isStopping = true
  }
}
