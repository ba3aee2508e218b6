// Checks the guarantees for clients of several hosts against the oracle's history of all writes.

import type { Millis } from '../../../dist/base/units.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import type { CheckName } from '../../../dist/lab/sim/check-name.js'
import type { Violation } from '../../../dist/lab/sim/checks.js'
import { describe, Judge } from '../../../dist/lab/sim/judge.js'
import type { Found, Oracle, SimWritten } from '../../../dist/lab/sim/oracle.js'
import type { SimHost } from './host.js'
import type { HostFaults } from './host-faults.js'

type HostCheckName =
  | CheckName
  | 'hosts do not become equal'
  | 'what is dead is never forgotten'
  | 'a host carries what the home has'

export type HostViolation = Violation<HostCheckName>

const violationsMax = 20

export class HostJudge {
  readonly violations: HostViolation[] = []
  private readonly judge: Judge
  private readonly hostOf = new Map<SimWritten, SimHost>()
  /** The writes that were in the home when their put with `home: true` completed. */
  private readonly inHome = new Set<SimWritten>()

  constructor(
    private readonly oracle: Oracle,
    private readonly faults: HostFaults,
    private readonly now: () => Millis,
  ) {
    this.judge = new Judge(
      oracle,
      () => faults.clockIsAccurate,
      (check, text) => this.fail(check, text),
    )
  }

  fail(check: HostCheckName, text: string): void {
    if (this.violations.length < violationsMax) this.violations.push({ check, at: this.now(), text })
  }

  writtenOn(write: SimWritten, host: SimHost): void {
    this.hostOf.set(write, host)
  }

  noteUploaded(write: SimWritten): void {
    this.inHome.add(write)
  }

  /** Whether an acknowledged write must still exist on the hosts. */
  private survives(write: SimWritten): boolean {
    if (write.fate !== 'ok') return false
    if (this.faults.homeIsReliable && this.inHome.has(write)) return true
    return this.faults.isKept(this.hostOf.get(write) as SimHost, write)
  }

  /** Returns the writes that a read with `home: true` must see on any host, if it starts now. */
  dueEverywhere(key: string): SimWritten[] {
    if (!this.faults.homeIsReliable) return []
    return this.oracle.writesOf(key).filter((write) => this.inHome.has(write))
  }

  /** Hosts need not exchange an object whose values have all expired, so it counts as purged. */
  private unlessExpired(found: Found): Found {
    const writes = found.ids.map((id) => this.oracle.writes.get(id))
    const isExpired = writes.every((write) => write !== undefined && this.oracle.mayBeDead(write))
    return isExpired ? { ...found, ids: [], isDead: true } : found
  }

  checkRead(found: Found, object: StoredObject | undefined, due: readonly SimWritten[]): void {
    this.judge.checkFound(found, object)
    if (!this.faults.homeIsReliable || !this.faults.nodesAreUp) return
    for (const write of due)
      if (this.judge.isMissing(write, this.unlessExpired(found)))
        this.fail(
          'a read missed what it must see',
          `${found.key}: found ${describe(found)}, missing ${write.id}`,
        )
  }

  /** Checks a key's final state, once all hosts have converged. */
  checkHistory(stored: Found, object: StoredObject | undefined): void {
    const { oracle, judge } = this
    judge.checkFound(stored, object)
    const found = this.unlessExpired(stored)
    for (const write of oracle.writesOf(found.key))
      if (this.survives(write)) judge.checkSurvivor(write, found)
  }
}
