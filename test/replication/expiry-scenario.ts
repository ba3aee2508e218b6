// A random scenario for the purge of expired entries. Hosts overwrite keys with longer and shorter lifetimes,
// and are replaced by empty ones. The crashed directories return at the end, when no running host
// has the purged entries. Some hosts write no `lastExpiry`, like earlier releases.

import { drawHomeFaults } from '../../build/simulation/home/simulated-home.js'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { liveSiblings } from '../../dist/core/versions/read.js'
import type { HomedKey } from '../../dist/replication/home.js'
import { epoch, type Host } from './host.js'
import { hour, Scenario } from './scripted-scenario.js'

/** `kept` means that the home still has an entry that no host needs. */
export type ExpiryCheck = 'back' | 'lost' | 'kept'

interface History {
  readonly value: string | undefined
  readonly expires: number
  /** True if every write of the key allows an early purge. */
  readonly isShortLived: boolean
}

export class ExpiryScenario extends Scenario {
  private readonly random: () => number
  private readonly running: Host[] = []
  private readonly crashed: Host[] = []
  private readonly keys = new Map<HomedKey, History>()
  private started = 0

  constructor(seed: number) {
    super()
    this.random = seededRandom(seed)
  }

  async run(): Promise<{ check: ExpiryCheck; key: HomedKey }[]> {
    const { random, home, time, running } = this
    for (const isEarlier of [false, random() < 0.3]) running.push(await this.start(isEarlier))
    if (random() < 0.5) home.faults = { ...drawHomeFaults(random), twice: 0, late: 0, deadWatch: 0 }
    for (let step = 0; step < 40; step++) {
      await this.write(step)
      await time.pass(random() * 1_000)
      if (random() < 0.1) await this.replace(randomBelow(random, 2))
    }
    home.heal()
    const hasLoss = random() < 0.3
    if (hasLoss) await this.emptyHome()
    await time.pass(35_000)
    const kept = hasLoss ? [] : this.kept()
    for (const at of [0, 1]) await this.replace(at)
    for (const host of this.crashed.slice(0, -2)) {
      await this.wait(host.begin())
      running.push(host)
    }
    await time.pass(10_000)
    return [...kept, ...(hasLoss ? [] : this.kept()), ...running.flatMap((host) => this.wrongOn(host))]
  }

  private async start(isEarlier = false): Promise<Host> {
    const { home } = this
    const { faults } = home
    home.heal()
    const host = await this.beginWith(`${isEarlier ? 'earlier' : 'host'}-${this.started++}`, (connection) => {
      const put = connection.put.bind(connection)
      if (isEarlier) connection.put = (key, bytes, expected) => put(key, bytes, expected)
    })
    home.faults = faults
    return host
  }

  private async replace(at: number): Promise<void> {
    const host = this.running[at] as Host
    host.die()
    this.crashed.push(host)
    this.running[at] = await this.start()
  }

  /** Empties the home while the replacements of all long-lived values are still live. */
  private async emptyHome(): Promise<void> {
    await this.time.pass(10_000)
    for (const key of this.keys.keys()) await this.put(key, 'last', 20_000)
    this.home.rollBack(0, 2_000)
  }

  private write(step: number): Promise<void> {
    const { random } = this
    const key = `${random() < 0.5 ? 'carts' : 'names'}\0${randomBelow(random, 8)}`
    if (random() < 0.07) return this.put(key, undefined, 0)
    const ttl = random() < 0.75 ? 1 + randomBelow(random, 8_000) : hour * randomBelow(random, 2)
    return this.put(key, `value ${step}`, ttl)
  }

  /** Writes through the home, so that each write replaces the previous one. */
  private async put(key: HomedKey, value: string | undefined, ttl: number): Promise<void> {
    const { name, copies, replicator } = this.running[randomBelow(this.random, 2)] as Host
    if (copies === undefined || replicator === undefined) throw new Error(`${name} is down`)
    const [read] = await this.wait(Promise.allSettled([replicator.refresh(key)]))
    if (read.status === 'rejected') return
    const expires = ttl && Math.ceil(epoch + this.time.now + ttl)
    copies.put(key, value, false, key.startsWith('carts') ? 'siblings' : 'last-write-wins', expires)
    await this.wait(replicator.whenUploaded(key), hour)
    const isShort = ttl > 0 && ttl < hour && !name.startsWith('earlier')
    this.keys.set(key, {
      value,
      expires,
      isShortLived: isShort && this.keys.get(key)?.isShortLived !== false,
    })
  }

  private kept(): { check: ExpiryCheck; key: HomedKey }[] {
    // A host of an earlier release may upload any key with siblings.
    const hasEarlier = [...this.running, ...this.crashed].some(({ name }) => name.startsWith('earlier'))
    return [...this.keys]
      .filter(([key, { isShortLived }]) => isShortLived && !(hasEarlier && key.startsWith('carts')))
      .flatMap(([key]) => (this.inHome(key) === undefined ? [] : { check: 'kept', key }))
  }

  private wrongOn({ copies }: Host): { check: ExpiryCheck; key: HomedKey }[] {
    const wall = epoch + this.time.now
    return [...this.keys].flatMap(([key, { value, expires }]) => {
      const object = copies?.memory.get(key)
      const live = object === undefined ? [] : liveSiblings(object, wall)
      const found = live.map((sibling) => Buffer.from(sibling.value).toString()).join()
      const expected = expires === 0 || expires > wall ? (value ?? '') : ''
      return found === expected ? [] : { check: found === '' ? 'lost' : 'back', key }
    })
  }
}
