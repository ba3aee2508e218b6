// A random scenario with two or three hosts that share a home. The hosts write, delete, crash and restart
// while the home misbehaves. All faults are then healed and the final state is checked: no durable write is
// lost, all hosts agree with the home, and no deleted value is resurrected.

import { drawHomeFaults, noHomeFaults, SimulatedHome } from '../../build/simulation/home/simulated-home.js'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import type { Conflicts, Dot, StoredObject } from '../../dist/core/versions/object.js'
import { readEntry } from '../../dist/replication/entry.js'
import type { HomedKey } from '../../dist/replication/home.js'
import { parseHostText } from '../../dist/replication/record.js'
import { nameOf, type Written } from './copies.js'
import { epoch, Host } from './host.js'
import { VirtualTime } from './virtual-time.js'

/**
 * Hosts write the same key for this many steps and then move on, so that a later write cannot mask a lost
 * one.
 */
const stepsPerKey = 5
const conflictsOf = (key: HomedKey): Conflicts => (key.startsWith('carts') ? 'siblings' : 'last-write-wins')
const stepMs = 250
const hour = 3_600_000

export interface Violation {
  readonly check: 'lost' | 'back' | 'different' | 'unsettled' | 'restless'
  readonly text: string
}

interface Fate {
  written?: Written
  /** The write has reached a disk, the home or another host. */
  hasHappened: boolean
  isDurable: boolean
}

export interface RandomScenarioOptions {
  readonly seed: number
  /** Restricts the scenario to these faults. By default, the seed selects them. */
  readonly only?: readonly Trouble[]
}

const troubles = ['faults', 'deaths', 'cuts', 'clocks', 'silence', 'set-backs', 'absence', 'local'] as const
export type Trouble = (typeof troubles)[number]

export class RandomScenario {
  readonly time = new VirtualTime()
  readonly hosts: Host[]
  readonly home: SimulatedHome
  private readonly random: () => number
  private readonly fates = new Map<string, Fate>()
  private readonly kinds: ReadonlySet<Trouble>
  /**
   * Writes that may still have been pending when their host went offline for too long. The host is allowed to
   * resurrect these (docs/internals/homes.md).
   */
  private readonly mayReturn = new Set<string>()
  private readonly keys = new Set<HomedKey>()
  private values = 0

  constructor({ seed, only }: RandomScenarioOptions) {
    const random = seededRandom(seed)
    this.random = random
    const drawn = troubles.filter(() => random() < 0.4)
    this.kinds = new Set(only ?? drawn)
    const { time, kinds } = this
    const clock = {
      now: () => time.now,
      wall: () => epoch + time.now,
      after: (ms: number, run: () => void) => time.after(ms, run),
    }
    const faults = kinds.has('faults') ? drawHomeFaults(random) : noHomeFaults
    this.home = new SimulatedHome({ clock, random: seededRandom(seed, 1), faults })
    const seen = (dots: readonly Dot[], isDurable: boolean) => this.seen(dots, isDurable)
    // A home that loses its tombstones needs the hosts to still have theirs.
    const forgetAfterMs = kinds.has('set-backs') ? hour : 12_000
    const hostAwayMs = kinds.has('absence') ? 40_000 : 30 * 24 * hour
    this.hosts = Array.from({ length: 2 + randomBelow(random, 2) }, (_, at) => {
      const name = `host-${at}`
      const connect = () => this.home.connect(name)
      const own = seededRandom(seed, 2 + at)
      return new Host({ name, time, random: own, connect, seen, syncMsMax: 1_500, forgetAfterMs, hostAwayMs })
    })
    if (kinds.has('local')) for (const host of this.hosts) host.troubles = random() * 0.05
  }

  private fateOf(name: string): Fate {
    let fate = this.fates.get(name)
    if (fate === undefined) {
      fate = { hasHappened: false, isDurable: false }
      this.fates.set(name, fate)
    }
    return fate
  }

  private seen(dots: readonly Dot[], isDurable: boolean): void {
    for (const dot of dots) {
      const fate = this.fateOf(nameOf(dot))
      fate.hasHappened = true
      fate.isDurable ||= isDurable
    }
  }

  async run(): Promise<readonly Violation[]> {
    for (const host of this.hosts) this.begin(host)
    // Wait for every handshake, since hosts keep no tombstones for a host that they do not know yet.
    const hasMet = ({ file }: Host) => file !== undefined && parseHostText(file).beat > 0
    for (let second = 0; second < 60 && !this.hosts.every(hasMet); second++) await this.time.pass(1_000)
    await this.time.pass(1_000)
    const steps = 120 + randomBelow(this.random, 120)
    for (let step = 0; step < steps; step++) {
      for (const host of this.hosts) this.write(host, Math.floor(step / stepsPerKey))
      this.trouble()
      await this.time.pass(stepMs)
    }
    return this.end()
  }

  /** Retries the start, since a new host may fail to reach the home at first. */
  private begin(host: Host): void {
    host.begin(true).catch(() => {
      host.die()
      this.time.after(500, () => host.isUp || this.begin(host))
    })
  }

  private write({ copies, replicator, refusesWrites }: Host, now: number): void {
    const { random } = this
    if (copies === undefined || refusesWrites || random() < 0.4) return
    const isOld = random() < 0.2
    const key = `${random() < 0.7 ? 'carts' : 'names'}\0${isOld ? randomBelow(random, now + 1) : now}`
    this.keys.add(key)
    const isDelete = random() < (isOld ? 0.7 : 0.1)
    const value = isDelete ? undefined : `value ${++this.values}`
    const isBlind = !isDelete && random() < 0.4
    const written = copies.put(key, value, isBlind, conflictsOf(key))
    this.fateOf(nameOf(written.dot)).written = written
    if (random() < 0.1) replicator?.whenUploaded(key).catch(() => {})
    if (random() < 0.1) replicator?.refresh(key).catch(() => {})
  }

  private trouble(): void {
    const { random, kinds, home, time } = this
    const host = this.hosts[randomBelow(random, this.hosts.length)] as Host
    const happens = (kind: Trouble, share: number) => kinds.has(kind) && random() < share
    if (happens('deaths', 0.04)) this.restart(host, random() * 8_000)
    if (happens('cuts', 0.03)) {
      home.cutOff(host.name)
      time.after(random() * 15_000, () => home.reconnect(host.name))
    }
    if (happens('clocks', 0.03)) {
      const by = [hour, -hour, 365 * 24 * hour, -365 * 24 * hour, 0][randomBelow(random, 5)] as number
      host.clockOffset = by
      if (random() < 0.3) this.restart(host, random() * 2_000)
    }
    if (happens('silence', 0.02)) home.silence(random() * 12_000, random() < 0.5)
    if (happens('silence', 0.01)) home.confuse(random() * 10_000)
    if (happens('set-backs', 0.015)) {
      const { revision } = home.stored
      // A new host would give an empty home a different identity.
      const mayBeEmpty = this.hosts.every(({ file }) => file !== undefined)
      const kept = mayBeEmpty && random() < 0.3 ? 0 : revision - randomBelow(random, 40)
      home.rollBack(Math.max(mayBeEmpty ? 0 : 1, kept), 7_000 + random() * 3_000)
    }
    if (happens('absence', 0.01)) this.restart(host, 60_000)
  }

  private restart(host: Host, awayMs: number): void {
    if (!host.isUp) return
    if (awayMs > 30_000) this.noteOwed(host)
    const comeBack = () => {
      if (awayMs > 30_000) this.noteOwed(host)
      this.time.after(awayMs, () => host.isUp || this.begin(host))
    }
    if (this.random() < 0.2) {
      void host.close().then(comeBack)
      return
    }
    host.die()
    comeBack()
  }

  private noteOwed({ copies, disk, file }: Host): void {
    const through = file === undefined ? 0 : parseHostText(file).through
    for (const { siblings } of [...(copies?.memory.values() ?? []), ...disk.values()])
      for (const { dot, stamp } of siblings) if (stamp >= through) this.mayReturn.add(nameOf(dot))
  }

  private async end(): Promise<readonly Violation[]> {
    this.home.heal()
    for (const host of this.hosts) {
      host.troubles = 0
      host.clockOffset = 0
    }
    let unequal: string | undefined = 'nothing was compared'
    for (let second = 0; second < 120 && unequal !== undefined; second++) {
      for (const host of this.hosts) if (!host.isUp) this.begin(host)
      await this.time.pass(1_000)
      unequal = this.unfinished() ?? this.unequal()
    }
    if (unequal !== undefined) return [{ check: 'unsettled', text: unequal }]
    // A host that is resyncing may still delete keys that were deleted elsewhere.
    await this.time.pass(10_000)
    const { revision } = this.home.stored
    await this.time.pass(3_000)
    const pushed = this.home.stored.entries.filter((entry) => entry.revision > revision)
    const stored = this.inHome()
    const violations = [...this.keys].flatMap((key) => this.check(key, stored.get(key)))
    const later = this.unequal()
    if (later !== undefined) violations.push({ check: 'different', text: later })
    if (pushed.length > 0)
      violations.push({ check: 'restless', text: `${pushed.length} entries without a write` })
    return violations
  }

  private inHome(): Map<HomedKey, StoredObject> {
    const objects = new Map<HomedKey, StoredObject>()
    for (const { bytes } of this.home.stored.entries) {
      const entry = readEntry(bytes)
      if (entry !== undefined) objects.set(entry.key, entry.object)
    }
    return objects
  }

  private unfinished(): string | undefined {
    for (const { name, replicator } of this.hosts) {
      const status = replicator?.status()
      if (status === undefined) return `${name} is down`
      if (!status.connected || status.owedKeys > 0 || status.behindMs > 0)
        return `${name} is not done: ${JSON.stringify(status)}`
    }
    return undefined
  }

  /** Describes the first difference between a host and the home, if there is one. */
  private unequal(): string | undefined {
    const stored = this.inHome()
    for (const { name, copies } of this.hosts) {
      for (const key of this.keys) {
        const here = valuesOf(copies?.memory.get(key))
        const there = valuesOf(stored.get(key))
        if (here !== there)
          return `${name} has [${here}] of ${key.replace('\0', '/')}, and the home [${there}]`
      }
    }
    return undefined
  }

  private check(key: HomedKey, object: StoredObject | undefined): Violation[] {
    const all = [...this.fates].filter(([, { written }]) => written?.key === key)
    if (conflictsOf(key) === 'siblings') return this.checkSiblings(all, object)
    const mayReturn = (object?.siblings ?? []).some(({ dot }) => this.mayReturn.has(nameOf(dot)))
    return mayReturn ? [] : checkLatest(all, object)
  }

  /** Checks that each durable write is either present or was replaced by a write that is accounted for. */
  private checkSiblings(all: readonly [string, Fate][], object: StoredObject | undefined): Violation[] {
    const present = new Set((object?.siblings ?? []).map(({ dot }) => nameOf(dot)))
    const replacers = new Map<string, string[]>()
    for (const [name, { written }] of all)
      for (const replaced of written?.replaced ?? [])
        replacers.set(replaced, [...(replacers.get(replaced) ?? []), name])
    const accounted = new Map<string, boolean>()
    const isAccounted = (name: string): boolean => {
      const known = accounted.get(name)
      if (known !== undefined) return known
      const { written, hasHappened } = this.fateOf(name)
      const isSo =
        present.has(name) ||
        (written?.isDelete === true && hasHappened) ||
        (replacers.get(name) ?? []).some(isAccounted)
      accounted.set(name, isSo)
      return isSo
    }
    const violations: Violation[] = []
    for (const [name, { isDurable, written }] of all) {
      if (isDurable && !isAccounted(name)) violations.push({ check: 'lost', text: shown(name, written) })
      const replacer = (replacers.get(name) ?? []).find((each) => this.fateOf(each).isDurable)
      const isBack = present.has(name) && replacer !== undefined && written?.isDelete === false
      if (isBack && !this.mayReturn.has(name))
        violations.push({ check: 'back', text: `${shown(name, written)}, which ${replacer} has replaced` })
    }
    return violations
  }
}

/** Checks that no durable write is later than the surviving one. */
function checkLatest(all: readonly [string, Fate][], object: StoredObject | undefined): Violation[] {
  const left = object?.siblings[0]
  const isLive = left !== undefined && !left.deleted
  const violations: Violation[] = []
  const latestDelete = Math.max(
    0,
    ...all.map(([, { written, hasHappened }]) => (hasHappened && written?.isDelete ? written.stamp : 0)),
  )
  for (const [name, { isDurable, written }] of all) {
    if (!isDurable || written === undefined) continue
    const { stamp, isDelete } = written
    if (isLive ? stamp <= left.stamp : isDelete || stamp <= latestDelete) continue
    violations.push({ check: isDelete ? 'back' : 'lost', text: shown(name, written) })
  }
  return violations
}

function shown(name: string, written: Written | undefined): string {
  return `${written?.isDelete ? 'the delete' : 'the write'} ${name} of ${written?.key.replace('\0', '/')}`
}

/** Returns the dots of the live values. */
function valuesOf(object: StoredObject | undefined): string {
  return (object?.siblings ?? [])
    .filter(({ deleted }) => !deleted)
    .map(({ dot }) => nameOf(dot))
    .join(' ')
}
