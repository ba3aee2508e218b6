// A shared directory as a target. The nodes run in a holder process, and every client thread or process
// attaches to it as an application does.
//
// Invariants: the generator attaches as a command, so an application's options stay as they are. Closing the
// target removes a temporary directory, and leaves no holder running that only the run has used.

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { wrap } from 'comlink'
import { attempt } from '../../../base/system/attempt.js'
import type { BucketProperties, ClusterOptions } from '../../../client/api/api.js'
import { checkClusterOptions, defaultNames, passedDefaults } from '../../../client/arguments/options.js'
import { commandOptionsOf } from '../../../client/cluster/last-options.js'
import type { SharedClusterOptions } from '../../../processes/api.js'
import { hasClients } from '../../../processes/client-marks.js'
import { holderPid } from '../../../processes/holder-folder.js'
import { commonOf } from '../../../processes/holder-options.js'
import { openShared } from '../../../processes/open.js'
import { endUnusedHolder } from '../../../processes/reach-holder.js'
import type { SharedCluster } from '../../../processes/shared-cluster.js'
import { isDataDirectoryFree, processesDirectory } from '../../../storage/data-directory.js'
import { lockFile, unlockFile } from '../../../storage/file-lock.js'
import { startChild, whileAlive } from '../child-process.js'
import { processMicros } from '../cpu-time.js'
import { affectsHolder } from '../events.js'
import { optionError } from '../option-error.js'
import { processEndpoint } from '../process-endpoint.js'
import {
  type Address,
  type Connection,
  CounterSum,
  type FaultPlan,
  type Target,
  type TargetOptions,
} from './connection.js'
import { HolderFaults, usedByOthers } from './holder-faults.js'
import { connectToCluster, observerOf } from './in-process.js'
import { isForeign, markAsOwn } from './own-cluster.js'
import type { HolderControl } from './own-holder.js'
import { dropScope, newScope } from './run-scope.js'

type SharedAddress = Extract<Address, { type: 'shared' }>
export type SharedTarget = Target & { readonly address: SharedAddress; readonly cluster: SharedCluster }
/** The steps that close a target, in the reverse order of their execution. */
type Closers = (() => unknown)[]

export function attachTo(options: SharedClusterOptions): Promise<SharedCluster> {
  return openShared(options, false, {})
}

export async function connectToShared(
  address: SharedAddress,
  bucket: Partial<BucketProperties>,
): Promise<Connection> {
  const cluster = await attachTo(address.options)
  return connectToCluster(cluster, address, bucket, true).catch(async (error: unknown) => {
    await cluster.close()
    throw error
  })
}

export async function openSharedTarget(
  given: TargetOptions,
  name: string,
  prefix: string,
  plan: FaultPlan,
): Promise<SharedTarget> {
  const closers: Closers = []
  const close = async (): Promise<void> => {
    const last = closers.pop()
    if (last !== undefined) await Promise.resolve().then(last).finally(close)
  }
  try {
    return { ...(await open(given, prefix, plan, closers)), name, close }
  } catch (error) {
    await close()
    throw error
  }
}

async function open(
  given: TargetOptions,
  prefix: string,
  plan: FaultPlan,
  closers: Closers,
): Promise<Omit<SharedTarget, 'name' | 'close'>> {
  checkClusterOptions({ dir: '.', ...given })
  const isTemporary = given.dir === undefined
  const dir = given.dir === undefined ? temporaryDirectory(closers) : resolve(given.dir)
  const folder = processesDirectory(dir)
  const isGuest = isForeign(dir) || !(await vacate(dir))
  await checkPlan(dir, plan, isGuest)
  // A holder that does not respond then exits by itself, because it has no clients left.
  if (isFree(dir)) closers.push(() => endUnusedHolder(dir).catch(() => {}))
  const options = optionsFor(given, dir, isGuest)
  const hasNodeEvents = plan.events.some(({ action }) => !affectsHolder(action))
  const own = hasNodeEvents ? await startHolder(options, closers) : undefined
  const cluster = await attachTo({ ...options, ...(given.log && { log: given.log }) })
  closers.push(() => cluster.close())
  if (isGuest) refuseUnapplied(given, cluster)
  else await markAsOwn(cluster)
  const defaults = isGuest ? passedDefaults(given) : undefined
  const scope = isTemporary ? undefined : { ...newScope(prefix, takeSlot(folder, closers)), defaults }
  const address: SharedAddress = { type: 'shared', options, prefix, scope }
  const faults = new HolderFaults(dir, cluster, plan)
  closers.push(() => faults.close())
  const observeNodes = observerOf(cluster)
  const cpu = new CounterSum<number>()
  const observe = async () => {
    const pid = holderPid(folder)
    const micros = processMicros(pid)
    if (micros >= 0) cpu.update(pid, micros)
    return { ...observeNodes(), cpuMicros: cpu.sum || Number.NaN }
  }
  const place = isTemporary ? 'a temporary directory' : `the directory ${given.dir}`
  return {
    description: `a shared cluster of ${cluster.status().nodes.length} nodes in ${place}`,
    address,
    cluster,
    isTemporary,
    prefix,
    connect: (bucket) => connectToCluster(cluster, address, bucket, false),
    observe,
    checkEvents: async (events) => {
      if (events.length > 0) await (own?.checkEvents(events) ?? faults.prepare())
    },
    act: async (action) => {
      // A node or a holder that is killed takes its counters with it.
      await observe()
      await (affectsHolder(action) ? faults.act(action) : own?.act(action))
    },
    nodes: async () => cluster.status().nodes,
    isChanging: async () => own?.isChanging() ?? false,
    hasHolder: () => faults.hasHolder,
    ...(scope && { dropBuckets: (isOver) => dropScope(cluster, scope, isOver) }),
  }
}

function isFree(dir: string): boolean {
  return !existsSync(processesDirectory(dir)) || isDataDirectoryFree(dir)
}

/** Stops a holder that only lingers. Returns false if an application, a command or a server uses `dir`. */
async function vacate(dir: string): Promise<boolean> {
  if (hasClients(processesDirectory(dir))) return false
  await endUnusedHolder(dir)
  return isFree(dir)
}

function temporaryDirectory(closers: Closers): string {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-load-'))
  const remove = (): void => {
    process.off('exit', remove)
    attempt(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }))
  }
  process.once('exit', remove)
  closers.push(remove)
  return dir
}

async function checkPlan(dir: string, { events, isAllowed }: FaultPlan, isGuest: boolean): Promise<void> {
  const ofNode = events.find(({ action }) => !affectsHolder(action))
  if (ofNode !== undefined && (isGuest || events.some(({ action }) => affectsHolder(action)))) {
    const reason = isGuest
      ? `it would affect the application's data in ${dir}: omit dir, or give it a new directory`
      : 'the events of one run affect either the nodes or the holder: use two runs'
    throw optionError('events', `event ${JSON.stringify(ofNode.text)}: ${reason}`)
  }
  if (events.length > 0 && !isAllowed && !(await vacate(dir))) throw usedByOthers(dir)
}

/** In an application's directory, a holder that the run starts gets the application's recorded options. */
function optionsFor(
  { log: _, ...given }: TargetOptions,
  dir: string,
  isGuest: boolean,
): SharedClusterOptions {
  const { shared } = given
  const own = isGuest ? { ...withoutDefaults(given), ...commandOptionsOf(dir)?.application } : given
  if (shared !== true && typeof shared !== 'object') return { ...own, dir, shared: shared ?? true }
  return { ...own, dir, shared: { ...(shared !== true && shared), lingerMs: 0 } }
}

function withoutDefaults(options: ClusterOptions): ClusterOptions {
  const isDefault = (name: string): boolean => defaultNames.some((each) => each === name)
  return Object.fromEntries(Object.entries(options).filter(([name]) => !isDefault(name)))
}

function refuseUnapplied(given: TargetOptions, { options }: SharedCluster): void {
  for (const [name, value] of Object.entries(commonOf(withoutDefaults(given)))) {
    const running = options[name as keyof typeof options]
    if (name === 'home' || running === value) continue
    const reason = `the target has ${name}=${value}, but the application in ${options.dir} has ${running ?? 'the default'}: omit it, or give dir a new directory`
    throw optionError('target', reason)
  }
}

/** Returns the lowest number that no other run in this directory is using. */
function takeSlot(folder: string, closers: Closers): number {
  for (let slot = 0; ; slot++) {
    const lock = lockFile(join(folder, `load-${slot}`))
    if (lock === undefined) continue
    closers.push(() => unlockFile(lock))
    return slot
  }
}

/** Starts a holder process that executes the events of nodes. Its calls fail once it has exited. */
async function startHolder(
  { shared: _, ...options }: SharedClusterOptions,
  closers: Closers,
): Promise<Omit<HolderControl, 'open' | 'close'>> {
  const program = new URL('./own-holder.js', import.meta.url)
  const { child, died, stop } = startChild(program, "the target's holder process")
  closers.push(stop)
  const control = whileAlive(wrap<HolderControl>(processEndpoint(child, 'control')), died)
  await control.open(options)
  closers.push(() => control.close().catch(() => {}))
  return control
}
