// Sets up hosts with one home in virtual time, for tests with a scripted scenario.

import { SimulatedHome } from '../../build/simulation/home/simulated-home.js'
import { seededRandom } from '../../dist/base/random.js'
import type { Conflicts, StoredObject } from '../../dist/core/versions/object.js'
import { readEntry } from '../../dist/replication/entry.js'
import type { Home, HomedKey } from '../../dist/replication/home.js'
import { epoch, Host } from './host.js'
import { VirtualTime } from './virtual-time.js'

export const hour = 3_600_000
export const day = 24 * hour

export interface ScenarioOptions {
  readonly forgetAfterMs?: number
  readonly hostAwayMs?: number
  readonly entryBytesMax?: number
}

export class Scenario {
  readonly time = new VirtualTime()
  readonly home: SimulatedHome
  /** The number of calls to the home, by method name. */
  readonly calls = new Map<string, number>()
  private readonly options: ScenarioOptions
  private lastSeed = 0

  constructor(options: ScenarioOptions = {}) {
    const { time } = this
    const clock = {
      now: () => time.now,
      wall: () => epoch + time.now,
      after: (ms: number, run: () => void) => time.after(ms, run),
    }
    this.options = options
    this.home = new SimulatedHome({ clock, random: seededRandom(1), ...options })
  }

  /** Creates a host without starting it. Pass `connect` to use a different home. */
  add(name: string, connect = () => this.home.connect(name)): Host {
    const { forgetAfterMs = 7 * day, hostAwayMs = 30 * day } = this.options
    const random = seededRandom(2, ++this.lastSeed)
    const counted = () => countCalls(connect(), this.calls)
    return new Host({
      name,
      time: this.time,
      random,
      connect: counted,
      syncMsMax: 200,
      seen: () => {},
      forgetAfterMs,
      hostAwayMs,
    })
  }

  /** Advances virtual time until `work` settles, and returns its result. */
  async wait<T>(work: Promise<T>, msMax = 60_000): Promise<T> {
    let isOver = false
    const end = () => {
      isOver = true
    }
    work.then(end, end)
    for (let ms = 0; ms < msMax && !isOver; ms += 50) await this.time.pass(50)
    if (!isOver) throw new Error(`not done after ${msMax} ms`)
    return work
  }

  async begin(...names: string[]): Promise<Host[]> {
    const hosts = names.map((name) => this.add(name))
    for (const host of hosts) await this.wait(host.begin())
    await this.time.pass(3_000)
    return hosts
  }

  /** Starts a host whose connection to the home is modified by `change`. */
  async beginWith(name: string, change: (home: Home) => void): Promise<Host> {
    const host = this.add(name, () => {
      const home = this.home.connect(name)
      change(home)
      return home
    })
    await this.wait(host.begin())
    await this.time.pass(3_000)
    return host
  }

  /** Returns the key's live values in the home. */
  inHome(key: HomedKey): string[] | undefined {
    for (const { bytes } of this.home.stored.entries) {
      const entry = readEntry(bytes)
      if (entry?.key === key) return valuesOf(entry.object)
    }
    return undefined
  }
}

export function valuesOf(object: StoredObject | undefined): string[] {
  const live = (object?.siblings ?? []).filter(({ deleted }) => !deleted)
  return live.map(({ value }) => Buffer.from(value).toString()).sort()
}

export const at = (host: Host, key: HomedKey) => valuesOf(host.copies?.memory.get(key))

/** Writes a value, or deletes the key if `value` is undefined. */
export function put(
  host: Host,
  key: HomedKey,
  value: string | undefined,
  conflicts: Conflicts = 'siblings',
): void {
  host.copies?.put(key, value, false, conflicts)
}

function countCalls(home: Home, calls: Map<string, number>): Home {
  return new Proxy(home, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target)
      if (typeof value !== 'function') return value
      calls.set(String(name), (calls.get(String(name)) ?? 0) + 1)
      return value.bind(target)
    },
  })
}
