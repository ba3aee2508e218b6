// The attachment of one thread to the holder process, shared by all handles (`SharedCluster`) that the thread
// has opened on one directory. When the holder exits, the link attaches to the next one and moves every
// handle.
//
// Invariants: while there are no nodes, a request waits until its deadline. A write that was in flight when
// the holder exited is never sent again. The link detaches when its last handle is closed.

import { existsSync } from 'node:fs'
import { RingspunError } from '../base/errors.js'
import { type RetryPolicy, retry } from '../base/retry.js'
import { collectSharedMemorySoon } from '../base/system/shared-memory.js'
import type { Millis } from '../base/units.js'
import { version } from '../base/version.js'
import { type ClusterSettings, passedDefaults } from '../client/arguments/options.js'
import type { Attachment } from '../client/attach/attachment.js'
import type { DashboardOpened } from '../client/attach/handle.js'
import type { ReopenedCache } from '../client/cache/cache.js'
import { lastOptionsOf } from '../client/cluster/last-options.js'
import { writeError } from '../client/cluster/standard-error.js'
import { finishCalls } from '../client/requests/finish-calls.js'
import { now, setImmediate, threadClock } from '../runtime/threads/clock.js'

import { noPortRouter } from '../runtime/threads/port-router.js'
import { Activity } from '../transactions/activity.js'
import type { SharedClusterOptions } from './api.js'
import { type ClientMark, markClient, optionsInUse } from './client-marks.js'
import { holderPid } from './holder-folder.js'
import {
  type CommonOptions,
  combineOptions,
  commonOf,
  differences,
  optionsAfterExit,
  optionsAfterStop,
} from './holder-options.js'
import { missingMemoryWarning } from './mapped-memories.js'
import { recordedOptions } from './options-record.js'
import { attachToHolder, type HolderTarget, replaceHolder } from './reach-holder.js'
import { type HandleOwner, SharedCluster } from './shared-cluster.js'
import type { HolderOptions } from './spawn-holder.js'

const reattaching: RetryPolicy = {
  deadline: Number.POSITIVE_INFINITY,
  pauseMsMin: 20,
  pauseMsMax: 1_000,
  isRetryable: () => true,
}
/** How long `close` waits for the calls in flight. */
const closeMsMax: Millis = 10_000

/** The checked options of one `Cluster.open` call. */
export interface Opening extends Omit<HolderTarget, 'dir' | 'holderOptions'> {
  readonly given: SharedClusterOptions
  readonly settings: ClusterSettings
  readonly command: HolderOptions['command']
}

export class HolderLink implements HandleOwner {
  private readonly handles = new Map<SharedCluster, Opening>()
  /** The closed handles whose calls are still finishing. They follow a change of holder like open ones. */
  private readonly draining = new Set<SharedCluster>()
  /** The caches that the application still references, oldest first, each with its handle. */
  private readonly caches = new Map<WeakRef<ReopenedCache>, SharedCluster>()
  private readonly dropped = new FinalizationRegistry<WeakRef<ReopenedCache>>((cache) =>
    this.caches.delete(cache),
  )
  private readonly activity = new Activity()
  private attachment: Attachment | undefined
  /** Set while there is no holder. Resolves when this thread has reattached. */
  private attaching: Promise<void> | undefined
  private readonly closed = new AbortController()
  private hasFailedToHold = false
  private mark: ClientMark | undefined
  /** The ID of the last holder process that this thread has seen shut down gracefully. */
  private closedHolder: number | undefined
  /** Set once an attempt to reattach has failed. New options may be the cause, so the next one omits them. */
  private isRetrying = false

  /** `onClose` is called when the last handle starts to close. */
  constructor(
    /** The options of the newest open handle. Its `log` receives the log. */
    private opening: Opening,
    private readonly onClose: () => void,
  ) {}

  /** Attaches to the holder and returns the first handle. Call it once, before anything else. */
  async start(): Promise<SharedCluster> {
    this.attachment = await this.attach()
    const { memory, settings, folder } = this.opening
    this.mark = markClient(folder)
    const { relay } = this.attachment.welcome
    if (relay?.isPortable)
      settings.log(
        'info',
        'the holder process runs another release, so requests are slower until it is replaced',
      )
    const warning = relay?.isPortable === false && memory === undefined ? missingMemoryWarning() : undefined
    if (warning !== undefined) settings.log('warn', warning)
    return this.addHandle(this.opening)
  }

  private get isClosed(): boolean {
    return this.closed.signal.aborted
  }

  /** True while another handle can be added: the link is open, and has a holder. */
  get isShareable(): boolean {
    return this.handles.size > 0 && this.attaching === undefined
  }

  addHandle(opening: Opening): SharedCluster {
    // The user of a command has not chosen its options.
    const passed = opening.mayHold ? passedDefaults(opening.given) : undefined
    const handle = new SharedCluster(this, this.attachment as Attachment, passed)
    this.handles.set(handle, opening)
    this.opening = opening
    this.mark?.publish(this.ownOptions())
    this.warnOfDifferences()
    return handle
  }

  removeHandle(handle: SharedCluster, drain: () => Promise<unknown>): Promise<unknown> {
    this.draining.add(handle)
    this.handles.delete(handle)
    for (const [cache, owner] of this.caches) {
      if (owner !== handle) continue
      // On a closed handle this drops the decoded values, which would otherwise still be served.
      cache.deref()?.open()
      this.caches.delete(cache)
    }
    this.opening = [...this.handles.values()].at(-1) ?? this.opening
    if (this.handles.size > 0) this.mark?.publish(this.ownOptions())
    const finished = this.handles.size === 0 ? this.close(this.attachment as Attachment) : drain()
    return finished.finally(() => this.draining.delete(handle))
  }

  optionsForThread(): SharedClusterOptions {
    const { given, lingerMs, memory } = this.opening
    return { ...this.holderOptions(), dir: given.dir, shared: { lingerMs, memory } }
  }

  private target(): HolderTarget {
    return {
      ...this.opening,
      dir: this.opening.given.dir,
      signal: this.closed.signal,
      mayHold: this.opening.mayHold && !this.hasFailedToHold,
      holderOptions: () => ({ ...this.holderOptions(), command: this.opening.command }),
    }
  }

  private async takeOver(inviter: number): Promise<void> {
    const target = this.target()
    if (!target.mayHold || this.handles.size === 0) return
    await replaceHolder(target, inviter).catch(({ message }: Error) => {
      if (this.handles.size === 0) return
      this.hasFailedToHold = true
      this.opening.settings.log('error', `ringspun ${version} could not take over ${target.dir}: ${message}`)
    })
  }

  private async attach(): Promise<Attachment> {
    const { settings, folder } = this.opening
    let holder: number | undefined
    const attached = await attachToHolder(this.target(), {
      takeOver: () => void this.takeOver(holder ?? holderPid(folder)),
      dashboardOpened: (message) => this.logDashboard(message),
      portRouter: noPortRouter,
      folder,
      activity: this.activity,
      log: (level, text) => this.opening.settings.log(level, text),
      routing: settings.routing,
      timeout: settings.timeout,
      isTimeoutElastic: settings.isTimeoutElastic,
      decodedBytesMax: settings.decodedBytesMax,
      closing: (attachment) => {
        this.closedHolder = holder
        attachment.hold()
        void attachment.leave()
      },
      closed: (attachment) => this.holderEnded(attachment),
    })
    holder = holderPid(folder)
    return attached
  }

  /** With `http: 0`, the user cannot know the port, so even the default log prints this `info` line. */
  private logDashboard({ url, isLogged }: DashboardOpened): void {
    const { http, given } = this.opening
    if (http !== 0) return
    const text = `the dashboard is at ${url}`
    if (given.log === undefined) writeError(`ringspun info: ${text}`)
    else if (!isLogged) given.log('info', text)
  }

  /** Returns the options of this thread's handles, of which the newest wins, or null for a command. */
  private ownOptions(): CommonOptions | null {
    const own = [this.opening, ...[...this.handles.values()].reverse()].filter(({ mayHold }) => mayHold)
    const passed = own.map(({ given }) => commonOf(given))
    return own.length === 0 ? null : combineOptions(passed, undefined)
  }

  private commonOptions(): CommonOptions {
    const { given, folder } = this.opening
    const own = this.ownOptions()
    const attached = optionsInUse(folder)
    const remembered = this.attachment?.options
    if (remembered === undefined && attached.length === 0) return commonOf(given)
    const processes = own === null ? attached : [own, ...attached]
    if (remembered !== undefined && this.isRetrying) return optionsAfterExit(remembered, processes)
    const recorded = recordedOptions(folder)
    // A holder that leaves no record does not say why it has shut down, so this assumes a stop.
    if (recorded === undefined && remembered !== undefined && this.closedHolder === holderPid(folder))
      return commonOf(optionsAfterStop(remembered, processes))
    return optionsAfterExit(
      recorded ?? remembered ?? lastOptionsOf(given.dir, undefined).application,
      processes,
    )
  }

  private holderOptions(): HolderOptions {
    const { given } = this.opening
    const running = this.attachment?.options
    // These take effect if the directory is new. The number of running nodes may have changed.
    const { nodes, partitions = running?.partitions, hash = running?.hash, store = running?.store } = given
    return { ...this.commonOptions(), nodes, partitions, hash, store } as HolderOptions
  }

  /** After a change of holder, the warning is repeated only if the differences have changed since `last`. */
  private warnOfDifferences(last?: Attachment): void {
    const { given, settings, command } = this.opening
    const listFor = ({ options }: Attachment) => differences(given, options).join(', ')
    const list = listFor(this.attachment as Attachment)
    // The user of a command has not chosen its options.
    if (list === '' || command !== undefined || (last !== undefined && listFor(last) === list)) return
    const text = `the nodes of ${given.dir} are already running with other options, which also apply to this process. Pass the same options in every process, and run "ringspun stop --dir ${given.dir}" to apply a change: ${list}`
    settings.log('warn', text)
  }

  private holderEnded(last: Attachment): void {
    if (this.isClosed) return last.end()
    last.hold()
    this.attaching = this.attachAgain(last)
  }

  private async attachAgain(last: Attachment): Promise<void> {
    // Start the next holder while the last responses of the previous one are still being received.
    const attaching = this.attachWithRetries(last)
    await last.loseNodes()
    const next = await attaching
    if (next === undefined) return last.end()
    this.attachment = next
    for (const handle of [...this.handles.keys(), ...this.draining]) handle.use(next)
    this.attaching = undefined
    this.isRetrying = false
    const { log } = this.opening.settings
    next.client.core.current.events.takeOver(last.client.core.current.events)
    this.openCaches()
    if (next.welcome.id === last.welcome.id) last.moveTo(next)
    else {
      // The waiting requests were meant for the data of the previous cluster.
      log('warn', `${this.opening.given.dir} now contains a different cluster`)
      last.client.core.current.caches.retire()
      last.end()
    }
    for (const handle of this.handles.keys()) handle.restoreDurability()
    dropMemory(next)
    this.warnOfDifferences(last)
  }

  cacheOpened(cache: ReopenedCache, handle: SharedCluster): void {
    const held = new WeakRef(cache)
    this.caches.set(held, handle)
    this.dropped.register(cache, held)
  }

  /** A cache that cannot be reopened continues over messages. */
  private openCaches(): void {
    for (const cache of this.caches.keys()) {
      try {
        cache.deref()?.open()
      } catch (error) {
        this.opening.settings.log(
          'warn',
          `a cache could not be reopened after the holder process changed, and will be slower: ${(error as Error).message}`,
        )
      }
    }
  }

  /** Tries to attach until it succeeds. Resolves to undefined if the link is closed first. */
  private async attachWithRetries(last: Attachment): Promise<Attachment | undefined> {
    let lastLogged = ''
    const failed = (error: Error): undefined => {
      if (this.isClosed) return undefined
      const { given, folder, settings } = this.opening
      const isGone = !existsSync(folder)
      const what = isGone ? 'the directory was deleted or renamed' : 'requests are waiting'
      const text = `${given.dir} has no holder process, and ${what}: ${error.message}`
      if (isGone) {
        // The fence file is gone too, so no successor could stop the reads.
        last.client.status.fenceHolder()
        last.client.core.current.requests.refuseHeld(
          new RingspunError('storage-unavailable', text, { dir: given.dir }),
        )
      }
      if (error.message !== lastLogged) settings.log('error', text)
      lastLogged = error.message
      this.isRetrying = true
      throw error
    }
    const next = await retry(threadClock, reattaching, async () =>
      this.isClosed ? undefined : this.attach().catch(failed),
    )
    if (!this.isClosed) return next
    await next?.close()
    return undefined
  }

  private async close(last: Attachment): Promise<void> {
    this.onClose()
    // The link stays open for the calls in flight, because the holder may change before they have finished.
    const until = now() + closeMsMax
    await finishCalls(
      last.client.core.current.requests.writes,
      () => !(this.attachment ?? last).isAwaiting,
      closeMsMax,
    )
    await (this.attachment ?? last).depart()
    this.closed.abort()
    this.mark?.remove()
    const attachment = this.attachment ?? last
    if (this.attaching === undefined) await attachment.close(until - now())
    else attachment.client.core.current.caches.retire()
    attachment.end()
    dropMemory(attachment)
  }
}

/** Releases the memory of a former holder as soon as nothing uses it. */
function dropMemory({ options: { memory, nodes } }: Attachment): void {
  setImmediate(() => collectSharedMemorySoon(memory * nodes)).unref()
}
