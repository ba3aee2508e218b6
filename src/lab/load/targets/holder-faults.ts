// Kills, stalls and replaces the holder process of a shared directory.
//
// Invariant: a signal goes only to the process that has the directory locked, and only while no other program
// is attached to it, unless the user has allowed that.

import { readdirSync, readlinkSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { type Remote, wrap } from 'comlink'
import { RingspunError } from '../../../base/errors.js'
import { attempt } from '../../../base/system/attempt.js'
import type { Millis } from '../../../base/units.js'
import { optionsInUse, protocolsInUse } from '../../../processes/client-marks.js'
import { holderPid } from '../../../processes/holder-folder.js'
import { commonOf } from '../../../processes/holder-options.js'
import { replaceHolder } from '../../../processes/reach-holder.js'
import type { SharedCluster } from '../../../processes/shared-cluster.js'
import { now } from '../../../runtime/threads/clock.js'
import { pollUntil } from '../../../runtime/threads/poll-until.js'
import { isDataDirectoryFree, lockFileName, processesDirectory } from '../../../storage/data-directory.js'
import { type Child, startChild } from '../child-process.js'
import { recoveryMsMax } from '../event-timers.js'
import type { HolderAction } from '../events.js'
import { optionError } from '../option-error.js'
import { processEndpoint } from '../process-endpoint.js'
import type { FaultPlan } from './connection.js'
import type { StallGuard } from './stall-guard.js'

export function usedByOthers(dir: string): RingspunError {
  const reason = `other programs are using ${dir}, and the events would interrupt them too: stop them, or pass --allow-faults`
  return optionError('events', reason)
}

export class HolderFaults {
  private readonly folder: string
  private guard: (Child & { readonly remote: Remote<StallGuard> }) | undefined
  private stall = { pid: 0, until: 0 }
  /** The attachment to the last holder that was killed or replaced. */
  private ended: unknown
  /** Set at the end of the run, so that an event that is still waiting for a holder has no effect. */
  private isOver = false

  constructor(
    private readonly dir: string,
    private readonly cluster: SharedCluster,
    private readonly plan: FaultPlan,
  ) {
    this.folder = processesDirectory(dir)
  }

  /** Refuses a holder that cannot be signaled, and starts the guard so that a stall begins on time. */
  async prepare(): Promise<void> {
    attempt(() => this.signalable()) ?? this.refuse('the holder process is not visible from this container')
    if (!this.plan.events.some(({ action }) => action.type === 'stall-holder')) return
    if (process.platform === 'win32') this.refuse('Windows cannot stall a process')
    const program = new URL('./stall-guard.js', import.meta.url)
    const child = startChild(program, 'the process that stalls the holder', { detached: true })
    this.guard = { ...child, remote: wrap<StallGuard>(processEndpoint(child.child, 'control')) }
    child.died.catch(() => this.resumeHere())
    await this.callGuard((guard) => guard.resume())
  }

  private refuse(reason: string): never {
    throw optionError('events', `cannot inject the events into ${this.dir}: ${reason}`)
  }

  /** The recorded ID may be stale, or belong to another container, and so name an unrelated process here. */
  private signalable(): number | undefined {
    const pid = holderPid(this.folder)
    if (!(pid > 0)) return undefined
    if (process.platform !== 'linux') return isDataDirectoryFree(this.dir) ? undefined : pid
    const lock = realpathSync(join(this.dir, lockFileName))
    const files = attempt(() => readdirSync(`/proc/${pid}/fd`)) ?? []
    return files.some((file) => attempt(() => readlinkSync(`/proc/${pid}/fd/${file}`)) === lock)
      ? pid
      : undefined
  }

  /** Only applications publish options. Commands and other runs show in the number of attached threads. */
  private get hasOtherClients(): boolean {
    return optionsInUse(this.folder).length > 0 || protocolsInUse(this.folder).length > 1 + this.plan.clients
  }

  private get isAttached(): boolean {
    return this.cluster.core.current.requests !== this.ended
  }

  get hasHolder(): boolean {
    return this.isAttached && now() >= this.stall.until
  }

  async act(action: HolderAction): Promise<void> {
    if (action.type === 'stall-holder' && action.ms === 0) return this.end()
    // An event that comes during a change of holder is meant for the new one.
    await pollUntil(() => this.isAttached && this.signalable() !== undefined, recoveryMsMax)
    if (this.isOver) return
    const pid = this.signalable() ?? this.refuse('it has no holder process')
    if (!this.plan.isAllowed && this.hasOtherClients) throw usedByOthers(this.dir)
    if (action.type === 'stall-holder') return this.stallFor(pid, action.ms)
    this.ended = this.cluster.core.current.requests
    if (action.type === 'replace-holder') return this.replace(pid)
    process.kill(pid, 'SIGKILL')
    await this.resume()
  }

  private async stallFor(pid: number, ms: Millis): Promise<void> {
    const remainingMs = Math.max(ms, this.stall.until - now())
    const stall = { pid, until: now() + remainingMs }
    this.stall = stall
    await this.callGuard((guard) => guard.stall(pid, remainingMs))
    stall.until = now() + remainingMs
  }

  /** As in a deployment, a standby loads beside the holder, and then asks it for the directory. */
  private async replace(pid: number): Promise<void> {
    const { dir, folder, cluster } = this
    const { store } = cluster.options
    const holderOptions = () => ({
      ...commonOf({ ...cluster.options, dir }),
      ...(store && { store }),
      command: {},
    })
    try {
      await replaceHolder({ dir, folder, holderOptions }, pid)
    } finally {
      if (holderPid(folder) === pid) this.ended = undefined
    }
    if (this.ended === undefined)
      throw new RingspunError('load-failed', `process ${pid} is a server, which does not yield ${dir}`)
  }

  private async resume(): Promise<void> {
    await this.callGuard((guard) => guard.resume()).catch(() => this.resumeHere())
    this.stall = { pid: 0, until: 0 }
  }

  /** Stands in for a guard that has been killed. */
  private resumeHere(): void {
    const { pid } = this.stall
    if (pid !== 0) attempt(() => process.kill(pid, 'SIGCONT'))
    this.stall = { pid: 0, until: 0 }
  }

  private async callGuard(call: (guard: Remote<StallGuard>) => Promise<void>): Promise<void> {
    if (this.guard !== undefined) await Promise.race([call(this.guard.remote), this.guard.died])
  }

  private end(): Promise<void> {
    this.isOver = true
    return this.resume()
  }

  async close(): Promise<void> {
    await this.end()
    await this.guard?.stop()
  }
}
