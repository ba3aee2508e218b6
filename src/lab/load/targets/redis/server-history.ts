// Builds the history of one server from successive replies to INFO: what it is, when it evicted keys, and
// when it restarted or was flushed.
//
// Invariant: every eviction since the first reply lies in a recorded period, or in an incident that hides it.
// A period runs from the request for one reply to the arrival of the next.

import type { Millis } from '../../../../base/units.js'
import type { ServerReport } from '../../report.js'
import type { EvictionRecord, Incident, Period } from '../connection.js'

type Info = ReturnType<typeof parseInfo>

/** Redis comes last, because the other products also claim a Redis version. */
const products = ['ringspun', 'valkey', 'dragonfly', 'garnet', 'redis']

/** Proxies and managed services omit fields, so any of them may be undefined. */
function parseInfo(text: string) {
  const fields = new Map([...text.matchAll(/^(\w+):(.*)$/gm)].map(([, name, value]) => [name, value]))
  const number = (name: string) =>
    /^\d+$/.test(fields.get(name) ?? '') ? Number(fields.get(name)) : undefined
  const sum = (pattern: RegExp) =>
    [...text.matchAll(pattern)].reduce((all, [, each]) => all + Number(each), 0)
  const product = products.find((name) => fields.has(`${name}_version`))
  const hasKeyspace = /^# Keyspace/m.test(text)
  return {
    description: {
      product,
      version: fields.get(`${product}_version`),
      runId: fields.get('run_id'),
      memoryBytes: number('used_memory'),
      memoryBytesMax: number('maxmemory'),
      evictionPolicy: fields.get('maxmemory_policy'),
      appendOnly: fields.has('aof_enabled') ? number('aof_enabled') === 1 : undefined,
      keys: hasKeyspace ? sum(/^db\d+:keys=(\d+)/gm) : undefined,
      expiringKeys: hasKeyspace ? sum(/^db\d+:keys=\d+,expires=(\d+)/gm) : undefined,
    },
    // The replicas of a ringspun key are evicted independently, so each one counts.
    evicted: number(product === 'ringspun' ? 'evictions' : 'evicted_keys'),
    cpuMicros: 1e6 * (Number(fields.get('used_cpu_user')) + Number(fields.get('used_cpu_sys'))),
    commands: number('total_commands_processed') ?? 0,
    flushes: sum(/^cmdstat_(?:flushall|flushdb|swapdb):calls=(\d+)/gm),
    askings: sum(/^cmdstat_(?:restore-)?asking:calls=(\d+)/gm),
    isDegraded: number('nodes_up') !== number('nodes') || (number('hints') ?? 0) > 0,
  }
}

/** Whether a server could evict keys before the next poll. Below half of its limit, it is taken not to. */
function mayEvict({ description: { evictionPolicy, memoryBytes, memoryBytesMax } }: Info): boolean {
  if (evictionPolicy === 'noeviction' || memoryBytesMax === 0) return false
  return memoryBytes === undefined || memoryBytesMax === undefined || 2 * memoryBytes >= memoryBytesMax
}

export class ServerHistory {
  wasDegraded = false
  /** Whether the server has received keys of a slot that it did not own yet. */
  hasImported = false
  private readonly evictions: (Period & { count: number })[] = []
  private readonly incidents: Incident[] = []
  private first: Info | undefined
  private last: Info | undefined
  private askedAt: Millis = 0
  private evictsAnyKey = false
  private readonly counts = { evictions: 0, restarts: 0, flushes: 0 }

  constructor(
    private readonly address: string,
    /** For a server that became a primary during the run, a time at which it was not yet one. */
    private readonly promotedAfter: Millis | undefined,
  ) {}

  add(text: string, askedAt: Millis, respondedAt: Millis): void {
    const info = parseInfo(text)
    if (this.last !== undefined) this.compare(this.last, info, { from: this.askedAt, until: respondedAt })
    else if (this.promotedAfter !== undefined) {
      const period = { from: this.promotedAfter, until: respondedAt }
      this.incidents.push(this.incident('became a primary', period, info.evicted !== 0 && mayEvict(info)))
    }
    this.first ??= info
    this.last = info
    this.askedAt = askedAt
    this.wasDegraded ||= info.isDegraded
    this.evictsAnyKey ||= !info.description.evictionPolicy?.startsWith('volatile-')
  }

  get report(): Omit<ServerReport, 'deniedCommands' | 'appendFsync'> {
    const evictions = this.last?.evicted === undefined ? undefined : this.counts.evictions
    return { address: this.address, ...(this.first ?? parseInfo('')).description, ...this.counts, evictions }
  }

  /** Returns NaN if the server has missed the poll that started at `polledAt`, or has restarted. */
  cpuMicros(polledAt: Millis): number {
    const { last, askedAt, counts } = this
    return last === undefined || askedAt < polledAt || counts.restarts > 0 ? Number.NaN : last.cpuMicros
  }

  /** `polledAt` is the start of the latest poll, which this server may have missed. */
  record(polledAt: Millis): Omit<EvictionRecord, 'mayHold'> {
    const { last, askedAt, evictions } = this
    const incidents = [...this.incidents]
    const until = Number.POSITIVE_INFINITY
    const hidesEvictions = last === undefined || mayEvict(last)
    if (last?.evicted === undefined)
      incidents.push(
        this.incident('does not report its evictions via INFO', { from: 0, until }, hidesEvictions),
      )
    else if (askedAt < polledAt)
      incidents.push(this.incident('stopped reporting via INFO', { from: askedAt, until }, hidesEvictions))
    return { evictsAnyKey: this.evictsAnyKey || last === undefined, evictions, incidents }
  }

  private compare(last: Info, next: Info, period: Period): void {
    const count = (next.evicted ?? 0) - (last.evicted ?? 0)
    const isReplaced = next.description.runId !== last.description.runId
    if (isReplaced || count < 0 || next.commands < last.commands) {
      if (isReplaced) this.counts.restarts++
      // Behind the same address, another server may have taken over with a count from before the run.
      else this.addEvictions(period, next.evicted ?? 0)
      const event = isReplaced ? 'restarted or failed over' : 'reset its statistics'
      this.incidents.push(this.incident(event, period, mayEvict(last) || mayEvict(next)))
      return
    }
    this.addEvictions(period, count)
    this.hasImported ||= next.askings > last.askings
    if (next.flushes <= last.flushes) return
    this.counts.flushes += next.flushes - last.flushes
    this.incidents.push(this.incident('was flushed', period, false))
  }

  private addEvictions(period: Period, count: number): void {
    this.counts.evictions += count
    if (count > 0) this.evictions.push({ ...period, count })
  }

  private incident(event: string, period: Period, hidesEvictions: boolean): Incident {
    return { ...period, reason: `${this.address} ${event}`, hidesEvictions }
  }
}
