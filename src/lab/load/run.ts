// One run of the load generator, divided into stages. load.ts interleaves the stages of compared runs.
//
//     open:    opens the target and starts the clients
//     connect: the clients connect, and the run is checked against the target
//     prepare: the keys are written
//     warm up: by default, the clients send unmeasured requests for throwaway keys, and then delete them
//     measure: the clients report every second, in one or more parts; a run with events has one part
//     finish:  each client reads back a share of the keys, and the run gets its verdict
//     close:   deletes the run's keys, unless they are kept

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { clearInterval, now, setInterval } from '../../runtime/threads/clock.js'
import { cpuTime, OtherProgramsMeter } from './busy-machine.js'
import { allOrStop, type ClientControl, type Prepared } from './client.js'
import { warmUpPart } from './client-settings.js'
import { persistenceOf } from './comparison.js'
import { withLimitRemedy } from './connection-limit.js'
import { TargetCpuMeter } from './cpu-time.js'
import { sumOfTallies } from './custom-run.js'
import { EventPhases } from './event-phases.js'
import { EventTimers } from './event-timers.js'
import { absolute, coversPhase, hitRatioOf } from './gates.js'
import type { HistogramLog } from './histogram-log.js'
import { checkKeptKeys } from './kept-keys.js'
import type { Findings } from './ledger/check.js'
import { combineFindings } from './ledger/check-all.js'
import { newHistogram } from './measured.js'
import { type Metronome, startMetronome } from './metronome.js'
import { optionError } from './option-error.js'
import { checkLoadOptions, type LoadOptions, type RunSettings } from './options.js'
import { withOutage } from './outages.js'
import { refuseUnfitRun, warningsBeforeRun } from './preflight.js'
import type { Check, EventReport, LoadReport, Outages } from './report.js'
import type { ServiceLevel, ServiceLevelResult } from './service-level.js'
import { startClients } from './start-clients.js'
import { Steps } from './steps.js'
import { StealMeter } from './stolen-time.js'
import type { Observations, Target } from './targets/connection.js'
import { openTarget } from './targets/open.js'
import { Totals } from './totals.js'
import { judgeRun } from './verdict.js'
import { wallOffset } from './wall-offset.js'
import { coldCacheWarnings, needsMoreWarmUp, warmUpRoundSeconds, warmUpWarnings } from './warm-up.js'
import { isCustomSource } from './workload-source.js'

/** A part starts after this delay, so that all clients can start at the same moment. */
const leadMs: Millis = 20
const pollMs: Millis = 1_000

/** Loads the workload, so that an unknown or invalid one fails before anything is opened. */
async function withWorkloadLoaded(settings: RunSettings, hasTarget: boolean): Promise<RunSettings> {
  const { workload, client } = settings
  if (await isCustomSource(workload, client.parameters))
    return {
      ...settings,
      client: { ...client, isVerified: false },
      custom: { runsChecks: client.isVerified },
    }
  if (hasTarget) return settings
  throw optionError(
    'target',
    'target must be a cluster, its options, or a URL, unless the workload is a custom one',
  )
}

export class LoadRun {
  private readonly clients: readonly ClientControl[]
  private readonly endClients: () => Promise<void>
  private readonly totals: Totals
  private readonly events: EventTimers
  private readonly phases: EventPhases | undefined
  private readonly otherPrograms: OtherProgramsMeter
  private readonly steal = new StealMeter()
  private readonly targetCpu: TargetCpuMeter
  private prepared: readonly Prepared[] = []
  private offsetBefore = 0
  private defaultWarmUpSeconds = 0
  private isWarmUpDue = false
  private awaitsSteadyRate = false
  private isEnded = false
  private isComplete = false
  private isTargetGone = false
  /** A run that is refused or canceled before it writes must not delete the keys that an earlier run kept. */
  private hasStarted = false
  /** Describes the reused keys that were missing before the run, if there were any. */
  private missingKeys: string | undefined
  private outages: Outages = { longestMs: 0, totalMs: 0 }
  private suspendedMs: Millis = 0
  private readonly poller: NodeJS.Timeout

  private constructor(
    readonly settings: RunSettings,
    readonly target: Target,
    private readonly metronome: Metronome | undefined,
    private readonly log: HistogramLog | undefined,
  ) {
    const { clients, end, pids } = startClients(settings, target, metronome)
    this.clients = clients
    this.endClients = end
    this.phases = EventPhases.of(settings.client.eventTimes, newHistogram)
    this.events = new EventTimers(settings.events, target, (recovery) => {
      this.phases?.recover(recovery)
      for (const client of clients) client.recover(recovery)
    })
    this.otherPrograms = new OtherProgramsMeter(() => cpuTime(pids))
    this.targetCpu = new TargetCpuMeter(target)
    this.poller = setInterval(() => target.observe().catch(() => {}), pollMs)
    const { arrivals, durationMs } = settings.client
    this.totals = new Totals(
      clients.length,
      settings.onRow,
      Steps.of(arrivals, durationMs, newHistogram),
      log,
      this.phases,
    )
  }

  static async open(options: LoadOptions): Promise<LoadRun> {
    const settings = await withWorkloadLoaded(checkLoadOptions(options), options.target !== undefined)
    const { histogramLog: path } = options
    const log = path === undefined ? undefined : new (await import('./histogram-log.js')).HistogramLog(path)
    const clients = typeof settings.workload === 'string' ? settings.client.clients : 0
    const faults = { events: settings.events, isAllowed: options.allowFaults === true, clients }
    const target = await openTarget(options.target ?? 'empty:', settings.target, faults).catch((error) => {
      throw withLimitRemedy(error, false)
    })
    let metronome: Metronome | undefined
    try {
      if (settings.client.keep && target.isTemporary) {
        const reason = `keep and reuse need a target that outlives the run, but ${target.name} is temporary`
        throw optionError('target', reason)
      }
      await target.checkEvents(settings.events)
      if (!settings.client.usesProcesses)
        metronome = settings.client.arrivals && (await startMetronome(settings.client))
      return new LoadRun(settings, target, metronome, log)
    } catch (error) {
      await metronome?.end()
      await target.close()
      throw error
    }
  }

  async connect(): Promise<void> {
    this.prepared = await this.onAllClients((client) => client.prepare()).catch((error) => {
      throw withLimitRemedy(error, true)
    })
    const { servers = [] } = await this.target.observe()
    refuseUnfitRun(this.settings, this.prepared, servers, this.target.address?.type === 'cache')
  }

  /** `awaitsSteadyRate` extends the default warm-up from one second until the throughput is steady. */
  async prepare(awaitsSteadyRate: boolean): Promise<void> {
    const { settings, target } = this
    this.awaitsSteadyRate = awaitsSteadyRate
    this.offsetBefore = wallOffset()
    const { servers = [] } = await target.observe()
    const warnings = warningsBeforeRun(settings, this.prepared[0] as Prepared, servers)
    await Promise.all(warnings.map((warning) => settings.onWarning(warning)))
    const canDelete = servers.every(({ deniedCommands }) => !deniedCommands.includes('DEL'))
    this.isWarmUpDue = settings.hasDefaultWarmUp && canDelete
    if (!this.isEnded) await this.preload()
  }

  /** Runs a stage on all clients. If one of them fails, the others are stopped. */
  private onAllClients<T>(stage: (client: ClientControl) => Promise<T>): Promise<T[]> {
    return allOrStop(this.clients.map(stage), () => this.end())
  }

  private async preload(): Promise<void> {
    const { hasOwnPrefix, reuse, isVerified } = this.settings.client
    this.hasStarted = true
    this.settings.onPhase('write')
    if (!reuse) await this.target.dropBuckets?.(false)
    if (hasOwnPrefix && !reuse) {
      const deleted = await this.cleanUpHere().catch((cause: Error) => {
        throw new RingspunError(
          'load-failed',
          `cannot delete the keys of an earlier run: ${cause.message}`,
          {},
          cause,
        )
      })
      if (deleted > 0)
        await this.settings.onWarning(
          `deleted ${deleted.toLocaleString('en-US')} keys of an earlier run under ${this.target.prefix}, because --reuse was not given`,
        )
    }
    // In a bucket with a time to live, the initial keys would expire during a later warm-up.
    if (this.prepared[0]?.properties?.ttl) await this.warmUp()
    const kept = await this.onAllClients((client) => client.preload())
    if (!this.isEnded) this.missingKeys = checkKeptKeys(kept, this.target.prefix)
    if (this.missingKeys !== undefined) await this.settings.onWarning(this.missingKeys)
    // On a full server, the evictions that made room for the keys would otherwise excuse losing them all.
    const { records = [] } = await this.target.observe()
    const hasEvicted = records.some(({ evictsAnyKey, evictions }) => evictsAnyKey && evictions.length > 0)
    if (isVerified && hasEvicted && !this.isEnded)
      await Promise.all(this.clients.map((client) => client.confirm()))
  }

  /**
   * Measures one part. `fromMs` and `untilMs` are in this run's own time, which excludes the turns of other
   * runs. Does nothing after `end`.
   */
  async measure(fromMs: Millis, untilMs: Millis, warmUpMs: Millis): Promise<void> {
    if (this.isEnded) return
    if (fromMs === 0) this.settings.onPhase('measure')
    const startAt = now() + leadMs + warmUpMs - fromMs
    const part = { startAt, fromMs, untilMs, warmUpMs }
    this.totals.begin(part)
    this.metronome?.start(part)
    this.events.start(startAt, untilMs)
    const meters = [this.steal, this.targetCpu, this.otherPrograms]
    if (warmUpMs === 0) for (const meter of meters) meter.start()
    try {
      const results = await this.onAllClients(async (client) => {
        const result = await client.run(part, async (second, ms, measured) => {
          if (second === -1) for (const meter of meters) meter.start()
          this.totals.add(second, ms, measured)
        })
        this.totals.addResult(result)
        this.isTargetGone ||= result.isTargetGone
        if (result.isTargetGone) this.end()
        return result
      })
      const worst = (name: keyof Outages) => Math.max(...results.map(({ outages }) => outages[name]))
      this.outages = { longestMs: worst('longestMs'), totalMs: worst('totalMs') }
      this.suspendedMs += Math.max(...results.map(({ suspendedMs }) => suspendedMs))
      const isLast =
        untilMs >= this.settings.client.durationMs || results.every(({ isFinished }) => isFinished)
      this.isComplete = isLast && !this.isEnded
      this.isEnded ||= isLast
    } finally {
      for (const meter of meters) meter.stop()
      this.totals.closeAll()
      await this.events.stop()
    }
  }

  /**
   * Runs the default warm-up, unless it has already run. It leaves the run's workload and keys as they were,
   * except for a custom workload. A warm-up that the user asked for belongs to the first measured part.
   */
  async warmUp(): Promise<void> {
    if (!this.isWarmUpDue || this.isEnded) return
    this.isWarmUpDue = false
    const startedAt = now()
    const seconds = () => Math.round((now() - startedAt) / 1000)
    const needsMore = () => this.awaitsSteadyRate && needsMoreWarmUp(this.totals.warmUpRates, seconds())
    do await this.runWarmUpRound(needsMore)
    while (!this.isEnded && needsMore())
    this.defaultWarmUpSeconds = seconds()
  }

  /** Writes the throwaway keys, uses them for one or more unmeasured seconds, and deletes them. */
  private async runWarmUpRound(needsMore: () => boolean): Promise<void> {
    const { settings, totals } = this
    const source = typeof settings.workload === 'string' ? settings.workload : undefined
    await this.onAllClients((client) => client.startWarmUp(source))
    for (let done = 0; done < warmUpRoundSeconds && !this.isEnded; done++) {
      const part = { ...warmUpPart, startAt: now() + leadMs - warmUpPart.fromMs }
      totals.begin(part)
      this.metronome?.start(part)
      await this.onAllClients((client) => client.run(part, async (...second) => totals.add(...second)))
      totals.closeAll()
      if (!needsMore()) break
    }
    await this.onAllClients((client) => client.endWarmUp())
  }

  /** Stops the preparation or the run early. The report covers the measurements up to that point. */
  end(): void {
    this.isEnded = true
    this.events.giveUp()
    for (const client of this.clients) client.end()
  }

  async finish(): Promise<LoadReport> {
    this.settings.onPhase('read-back')
    const events = await this.events.finish()
    const { client, workload, sla } = this.settings
    const prepared = this.prepared[0] as Prepared
    const findings = prepared.stores && client.isVerified ? await this.readBack(prepared) : undefined
    // The target may also evict while the keys are read back.
    const observed = await this.target.observe()
    const check = findings && this.check(findings, prepared, observed, events)
    const measured = this.totals.report(sla, events)
    const isCache = prepared.isCache || this.settings.custom || measured.latencies.fill !== undefined
    const hitRatio = hitRatioOf(measured.payloads)
    const { seed, clients, inFlight, arrivals, keys } = client
    const { servers = [] } = observed
    const { address } = this.target
    const report = {
      target: this.target.name,
      targetDescription: this.target.description,
      warmUpSeconds: client.warmUpMs / 1000 + this.defaultWarmUpSeconds,
      servers,
      workload: typeof workload === 'string' ? workload : 'an object',
      parameters: client.parameters,
      note: prepared.note,
      seed,
      threads: clients,
      processes: client.usesProcesses ? clients : undefined,
      inFlight,
      ...this.settings.target,
      keysKept: client.keep,
      unfinished: !this.isComplete,
      targetGone: this.isTargetGone,
      outages: this.outages,
      suspendedMs: this.suspendedMs,
      arrivals,
      keys,
      bucket: prepared.properties,
      persistence: prepared.stores ? persistenceOf({ bucket: prepared.properties, servers }) : undefined,
      ...measured,
      processor: { ...measured.processor, server: await this.targetCpu.microsPer(measured.operations) },
      cache:
        address?.type === 'cache' ? { memory: address.budget, evictions: observed.evictions } : undefined,
      sla: measured.sla.map((result, at) => this.qualify(result, sla[at] as ServiceLevel, measured)),
      stolenShare: this.steal.share,
      otherProgramsShare: await this.otherProgramsShare(),
      hitRatio: isCache && hitRatio >= 0 ? hitRatio : undefined,
      events,
      check,
      ...(await this.customResults()),
    }
    const unchecked =
      client.templates.length > 0
        ? 'the generator cannot know the correct replies to command templates'
        : 'verification was turned off'
    const isVerifiable = prepared.stores || this.settings.custom?.runsChecks === false
    const { verdict, problems, warnings } = judgeRun(report, isVerifiable ? unchecked : undefined)
    const startsEmpty = client.warmUpMs === 0 && !client.reuse && !prepared.hasInitialKeys
    return {
      ...report,
      verdict,
      problems,
      warnings: [
        ...warnings,
        ...warmUpWarnings(report),
        ...coldCacheWarnings(report, startsEmpty),
        ...this.optionWarnings(prepared, events),
      ],
    }
  }

  /** Runs the checks of a custom workload, and returns the fields of the report that only it has. */
  private async customResults(): Promise<Partial<LoadReport>> {
    const { custom } = this.settings
    if (custom === undefined) return {}
    const tally = sumOfTallies(await Promise.all(this.clients.map((client) => client.tally())))
    const invariants = custom.runsChecks
      ? await (this.clients[0] as ClientControl).runChecks(tally.calls)
      : []
    const hasNoTarget = this.target.address?.type === 'empty'
    return { ...tally, invariants, ...(hasNoTarget && { targetDescription: 'whatever the workload calls' }) }
  }

  /** A cluster to which this process is only attached may run in a holder, whose CPU time is unknown. */
  private async otherProgramsShare(): Promise<number | undefined> {
    const type = this.target.address?.type
    const isInProcess = type === 'cluster' || type === 'empty'
    return this.otherPrograms.shareBeside(isInProcess ? 0 : (await this.targetCpu.micros()) / 1000)
  }

  /** Adds the facts that the latencies do not show to the result of a service level. */
  private qualify(
    result: ServiceLevelResult,
    level: ServiceLevel,
    { seconds, phases = [] }: Pick<LoadReport, 'seconds' | 'phases'>,
  ): ServiceLevelResult {
    if (!this.isComplete) return { ...result, holds: false, undecided: 'the run was stopped early' }
    if (this.missingKeys !== undefined) return { ...result, holds: false, undecided: this.missingKeys }
    const isClosedLoop = this.settings.client.arrivals === undefined
    if (!isClosedLoop || Number.isNaN(result.ms) || typeof level.baseline === 'string') return result
    if (level.phase === undefined) return withOutage(result, absolute(level), this.outages, seconds)
    if (level.phase !== 'event') return result
    // The outages are put down to the events, but no part of one can be longer than its phase.
    const ms = 1000 * Math.max(...phases.map((phase) => (coversPhase(level, phase) ? phase.seconds : 0)))
    const longestMs = Math.min(ms, this.outages.longestMs)
    return withOutage(result, absolute(level), { longestMs, totalMs: longestMs }, ms / 1000)
  }

  private async readBack({ guarantees }: Prepared): Promise<Findings[]> {
    const hasEvicted = guarantees.evicts && (await this.target.observe()).evictions > 0
    return Promise.all(this.clients.map((client) => client.check(hasEvicted, this.isTargetGone)))
  }

  private check(
    findings: readonly Findings[],
    { guarantees }: Prepared,
    { evictions, wasDegraded, records }: Observations,
    events: readonly EventReport[],
  ): Check {
    const faults = this.settings.events.filter(
      ({ action }) => !['join', 'leave', 'heal'].includes(action.type),
    )
    return combineFindings(findings, guarantees, {
      evictions,
      records,
      wasDegraded: wasDegraded || faults.some(({ text }) => events.some((event) => event.text === text)),
      wallShiftMs: Math.abs(wallOffset() - this.offsetBefore),
    })
  }

  /** Returns a warning for each option that may not have had its intended effect. */
  private optionWarnings({ properties, isCache }: Prepared, events: readonly EventReport[]): string[] {
    const warnings = this.settings.events
      .filter(({ text }) => !events.some((event) => event.text === text))
      .map(({ text }) => `the run ended before the event "${text}"`)
    if (
      this.target.cluster === undefined &&
      Object.keys(this.settings.client.bucket).some((name) => name !== 'conflicts')
    )
      warnings.push('the bucket properties were not applied, because the target is not a cluster')
    const { dir, durability } = this.target.cluster?.options ?? {}
    const isImplicit = durability !== 'memory' && this.settings.client.bucket.durability === undefined
    if (dir !== undefined && isImplicit && properties?.durability === 'memory')
      warnings.push(
        'the workload kept its bucket in memory, although the cluster has a directory: set durability=disk to measure the disk',
      )
    const { reuse, seed } = this.settings.client
    if (isCache && reuse)
      warnings.push(
        `if the earlier run also had the seed ${seed}, this run repeated its requests, which inflates the hit ratio: give each run its own --seed`,
      )
    return this.log?.problem === undefined ? warnings : [...warnings, this.log.problem]
  }

  /** Closes the clients and the target. Returns a description of any cleanup problem, or undefined. */
  async close(): Promise<string | undefined> {
    clearInterval(this.poller)
    const deletes = this.hasStarted && !this.target.isTemporary && !this.settings.client.keep
    try {
      return deletes ? await this.cleanUp() : await this.closeClients()
    } finally {
      await this.endClients()
      await this.metronome?.end()
      await this.target.close()
    }
  }

  private async closeClients(): Promise<undefined> {
    await Promise.allSettled(this.clients.map((client) => client.close('none')))
  }

  /**
   * One client deletes all keys of the run, and each other client deletes the keys that only it knows. If
   * that client has died, the next one takes over. If all have died, the calling thread does.
   */
  private async cleanUp(): Promise<string | undefined> {
    let isClean = false
    let failure: Error | undefined
    for (const client of this.clients) {
      try {
        await client.close(isClean ? 'own' : 'all')
        isClean = true
      } catch (error) {
        failure = error as Error
      }
    }
    if (!isClean) await this.cleanUpHere().catch(() => {})
    await this.target.dropBuckets?.(true).catch((error: Error) => {
      failure ??= error
    })
    if (failure === undefined) return undefined
    return `keys that start with ${this.target.prefix} may be left on the target: ${failure.message}`
  }

  private async cleanUpHere(): Promise<number> {
    const connection = await this.target.connect(this.prepared[0]?.bucket ?? this.settings.client.bucket)
    try {
      return await connection.cleanUp(true)
    } finally {
      await connection.close()
    }
  }
}
