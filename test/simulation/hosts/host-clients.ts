// The clients of a multi-host run. They move between hosts and keep the contexts of their reads, as browsers
// behind a load balancer do. The oracle records every write before it is sent.

import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { conflictsOf, fateOf, foundOf, type Oracle, type SimWritten } from '../../../dist/lab/sim/oracle.js'
import { type KeyKnowledge, nothingSeen, type Writing } from '../../../dist/lab/sim/sessions.js'
import { clockEntries, type SimHost } from './host.js'
import type { HostFaults } from './host-faults.js'
import type { HostJudge } from './host-judge.js'
import type { HostOperation } from './plan.js'

const timeoutMs: Millis = 5_000
const lifetimeMsMax = 6_000

export class HostClients {
  readonly outcomes = { ok: 0, refused: 0, unknown: 0, reads: 0, failedReads: 0, carried: 0, refreshed: 0 }
  private readonly memories = new Map<string, KeyKnowledge>()
  private readonly open = new Map<SimWritten, SimHost>()

  constructor(
    private readonly seed: number,
    private readonly hosts: readonly SimHost[],
    private readonly oracle: Oracle,
    private readonly judge: HostJudge,
    faults: HostFaults,
  ) {
    faults.hostDied = (host) => this.hostDied(host)
  }

  /** The number of writes that have no response yet. */
  get unanswered(): number {
    return this.open.size
  }

  perform(operation: HostOperation): void {
    const random = seededRandom(this.seed, 50_000 + operation.index)
    const host = this.hosts[operation.host] as SimHost
    // This host's cluster is not open.
    if (host.replicator === undefined) return
    if (operation.style === 'cart')
      return this.read(host, operation, (seen) => this.write(host, operation, { seen }))
    const what = random()
    if (what < 0.35) return this.read(host, operation, () => {})
    const seen = what < 0.5 ? nothingSeen : this.memoryOf(operation)
    if (what > 0.85 && seen.context !== undefined)
      return this.write(host, operation, { seen, isDelete: true })
    this.write(host, operation, { seen, expires: this.expiryOf(host, operation, random) })
  }

  private expiryOf({ world }: SimHost, { style }: HostOperation, random: Random): Millis {
    return style === 'expiry' ? Math.floor(world.wall()) + 50 + randomBelow(random, lifetimeMsMax) : 0
  }

  private memoryOf({ client, key }: HostOperation): KeyKnowledge {
    return this.memories.get(`${client} ${key}`) ?? nothingSeen
  }

  private write(
    host: SimHost,
    operation: HostOperation,
    { seen, isDelete = false, expires = 0 }: Pick<Writing, 'seen' | 'isDelete' | 'expires'>,
  ): void {
    const { oracle, outcomes, open } = this
    const { key, client, dw, level, isHomed } = operation
    const { world } = host
    const w = Math.floor(world.replicaCount / 2) + 1
    const draft = { key, isDelete, isFirst: false, w, dw, level, isStrict: false, expires, at: world.now() }
    const write = oracle.begin(draft, seen)
    const { id, history, covered } = write
    open.set(write, host)
    this.judge.writtenOn(write, host)
    const request = world.client.put(key, isDelete ? '' : id, {
      conflicts: conflictsOf(key),
      change: isDelete ? 'delete' : 'value',
      ...{ w, dw, level, expires, clockEntries, timeoutMs },
      ...(seen.context && { context: seen.context }),
    })
    request.onResponse = (response) => {
      open.delete(write)
      write.respondedAt = world.now()
      write.fate = fateOf(response)
      outcomes[write.fate]++
      if (response.type !== 'put-answered') return
      this.memories.set(`${client} ${key}`, { context: response.context, history, covered })
      if (isHomed) this.waitForHome(host, write)
    }
  }

  /** Waits for the upload, as a put with `home: true` does. */
  private waitForHome(host: SimHost, write: SimWritten): void {
    host.whenUploaded(write.key)?.then(
      () => {
        this.outcomes.carried++
        this.judge.noteUploaded(write)
      },
      () => {},
    )
  }

  private read(host: SimHost, operation: HostOperation, then: (seen: KeyKnowledge) => void): void {
    if (!operation.isHomed) return this.readHere(host, operation, [], then)
    const due = this.judge.dueEverywhere(operation.key)
    host.refresh(operation.key)?.then(
      () => {
        this.outcomes.refreshed++
        this.readHere(host, operation, due, then)
      },
      () => {
        this.outcomes.failedReads++
      },
    )
  }

  private readHere(
    { world }: SimHost,
    { key, client }: HostOperation,
    due: readonly SimWritten[],
    then: (seen: KeyKnowledge) => void,
  ): void {
    const { oracle, outcomes } = this
    const conflicts = conflictsOf(key)
    const request = world.client.get(key, { r: Math.floor(world.replicaCount / 2) + 1, conflicts, timeoutMs })
    request.onResponse = (response) => {
      if (response.type !== 'get-answered') {
        outcomes.failedReads++
        return
      }
      outcomes.reads++
      oracle.noteWall(world.wall())
      const { object } = response
      const found = foundOf(key, object)
      this.judge.checkRead(found, object, due)
      const context = object && contextOf(object)
      const seen = { context, history: oracle.historyOf(found), covered: oracle.coveredBy(found) }
      this.memories.set(`${client} ${key}`, seen)
      then(seen)
    }
  }

  private hostDied(dead: SimHost): void {
    for (const [write, host] of this.open) {
      if (host !== dead) continue
      write.fate = 'unknown'
      this.open.delete(write)
    }
  }
}
