// Concurrent clients, and an oracle for their reads. Each put writes a unique value and records the values
// that its context covers. From these alone the oracle derives the allowed results of a read, independently
// of the cluster's clocks and dots.

import { expect } from 'vitest'
import { errorTable } from '../../../dist/base/errors.js'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Context } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { type SimRequest, type SimWrite, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { answerOf, glance } from './helpers.js'

export type Fate = 'open' | 'ok' | 'refused' | 'indeterminate'

interface Written {
  readonly key: string
  readonly value: string
  /** This value, and all values that it replaces. */
  readonly history: ReadonlySet<string>
  readonly request: SimRequest
  fate: Fate
}

interface Reading {
  readonly key: string
  readonly client: number
  readonly request: SimRequest
  /** The values that w replicas had acknowledged when the read started. */
  readonly due: readonly string[]
}

export interface WorkloadOptions {
  readonly steps: number
  readonly keys: number
  readonly write: SimWrite
  readonly r: number
  /** Injects faults between the requests. It is called at each step. */
  readonly nemesis?: (world: World, random: Random, step: number) => void
  /** Also reads shared memory at every step, and checks that no such read misses an acknowledged write. */
  readonly glances?: boolean
  /**
   * Whether reads must see every write that was acknowledged before they began: r + w > n, with strict
   * quorums.
   */
  readonly regular?: boolean
}

export interface WorkloadReport {
  readonly acknowledged: number
  readonly indeterminate: number
  readonly refused: number
  readonly siblingsSeen: number
  /** The number of successful shared-memory reads. */
  readonly glances: number
  /** Acknowledged values that are in the history of no value read at the end. */
  readonly lost: readonly string[]
}

export class Workload {
  readonly written = new Map<string, Written>()
  private readonly world: World
  private readonly options: WorkloadOptions
  private readonly random: Random
  private readonly readings: Reading[] = []
  private readonly seen = new Map<
    string,
    { readonly context: Context; readonly values: ReadonlySet<string> }
  >()
  private readonly everRead = new Set<string>()
  private unsettled: Written[] = []
  private siblingsSeen = 0
  private glances = 0

  constructor(world: World, options: WorkloadOptions) {
    this.world = world
    this.options = options
    this.random = seededRandom(world.seed, 4242)
  }

  /** Runs all steps, and then waits for the response to every request. */
  run(): void {
    const { world, options, random } = this
    for (let step = 0; step < options.steps; step++) {
      const key = `k${randomBelow(random, options.keys)}`
      const client = randomBelow(random, 3)
      if (random() < 0.6) this.put(key, client, `${key}.${step}`)
      else this.get(key, client)
      if (options.glances === true) this.glance(`k${randomBelow(random, options.keys)}`)
      options.nemesis?.(world, random, step)
      // Sometimes many requests at once, sometimes a pause in which timers come due.
      if (random() < 0.7) world.pass(random() < 0.1 ? random() * 300 : random() * 0.4)
      this.collect()
    }
    for (const { request } of [...this.written.values(), ...this.readings]) answerOf(world, request)
    this.collect()
  }

  private put(key: string, client: number, value: string): void {
    const { world, options, random } = this
    const base = random() < 0.75 ? this.seen.get(`${client} ${key}`) : undefined
    const coordinator = random() < 0.5 ? 1 + randomBelow(random, world.nodes.size) : 0
    const context = base === undefined ? {} : { context: base.context }
    const request = world.client.put(key, value, {
      ...options.write,
      ...(options.regular && { pw: options.write.w ?? 2 }),
      ...context,
      coordinator,
    })
    const history = new Set([value, ...(base?.values ?? [])])
    const written: Written = { key, value, history, request, fate: 'open' }
    this.written.set(value, written)
    this.unsettled.push(written)
  }

  private get(key: string, client: number): void {
    const request = this.world.client.get(key, {
      r: this.options.r,
      ...(this.options.regular && { pr: this.options.r }),
    })
    const due: string[] = []
    if (this.options.regular === true) {
      for (const each of this.written.values())
        if (each.key === key && each.fate === 'ok') due.push(each.value)
    }
    this.readings.push({ key, client, request, due })
  }

  private glance(key: string): void {
    this.collect()
    const found = glance(this.world, key, { r: this.options.r })
    if (found === undefined) return
    this.glances++
    this.check(key, found)
    const history = this.historyOf(found)
    const missing = [...this.written.values()].filter(
      (each) => each.key === key && each.fate === 'ok' && !history.has(each.value),
    )
    const values = missing.map(({ value }) => value)
    expect(values, `seed ${this.world.seed}: a glance at ${key} missed what was acknowledged`).toEqual([])
  }

  private collect(): void {
    this.unsettled = this.unsettled.filter((written) => {
      written.fate = fateOf(written.request)
      return written.fate === 'open'
    })
    for (let i = this.readings.length - 1; i >= 0; i--) {
      const reading = this.readings[i] as Reading
      const { response } = reading.request
      if (response === undefined) continue
      this.readings.splice(i, 1)
      if (response.type !== 'get-answered' || response.object === undefined) {
        if (response.type === 'get-answered') this.checkDue(reading, [])
        continue
      }
      const found = textsOf(response.object)
      this.check(reading.key, found)
      this.checkDue(reading, found)
      this.siblingsSeen = Math.max(this.siblingsSeen, new Set(found).size)
      const values = this.historyOf(found)
      this.seen.set(`${reading.client} ${reading.key}`, { context: contextOf(response.object), values })
    }
  }

  private historyOf(found: readonly string[]): Set<string> {
    const history = new Set<string>()
    for (const value of found) for (const each of this.written.get(value)?.history ?? []) history.add(each)
    return history
  }

  /** Checks that every value was written to this key, and that none has replaced another. */
  private check(key: string, found: readonly string[]): void {
    const { seed } = this.world
    if (new Set(found).size !== found.length) expect.fail(`seed ${seed}: a value twice in ${found}`)
    for (const value of found) {
      this.everRead.add(value)
      if (this.written.get(value)?.key !== key)
        expect.fail(`seed ${seed}: ${value} was never written to ${key}`)
      for (const other of found) {
        if (other === value) continue
        const replaced = this.written.get(other)?.history.has(value)
        if (replaced !== false)
          expect.fail(`seed ${seed}: ${value} stands beside ${other}, which had seen it`)
      }
    }
  }

  private checkDue(reading: Reading, found: readonly string[]): void {
    const history = this.historyOf(found)
    const missing = reading.due.filter((value) => !history.has(value))
    expect(missing, `seed ${this.world.seed}: a read of ${reading.key} missed what was acknowledged`).toEqual(
      [],
    )
  }

  /** Reads every key from all its replicas, and compares the results with the histories of the writes. */
  finish(): WorkloadReport {
    const { world } = this
    const lost: string[] = []
    for (let i = 0; i < this.options.keys; i++) {
      const key = `k${i}`
      const response = answerOf(world, world.client.get(key, { r: world.replicaCount, timeoutMs: 30_000 }))
      expect(response.type, `seed ${world.seed}: the last read of ${key}`).toBe('get-answered')
      if (response.type !== 'get-answered') continue
      const found = textsOf(response.object)
      this.check(key, found)
      const history = this.historyOf(found)
      for (const each of this.written.values()) {
        if (each.key === key && each.fate === 'ok' && !history.has(each.value)) lost.push(each.value)
      }
    }
    const count = (fate: Fate) => [...this.written.values()].filter((each) => each.fate === fate).length
    for (const { value, fate } of this.written.values()) {
      if (fate !== 'refused') continue
      expect(this.everRead.has(value), `seed ${world.seed}: ${value} was refused, and read`).toBe(false)
    }
    return {
      acknowledged: count('ok'),
      indeterminate: count('indeterminate'),
      refused: count('refused'),
      siblingsSeen: this.siblingsSeen,
      glances: this.glances,
      lost,
    }
  }
}

function fateOf(request: SimRequest): Fate {
  const { response } = request
  if (response === undefined) return 'open'
  if (response.type === 'put-answered') return 'ok'
  return response.type === 'put-failed' ? errorTable[response.code].outcome : 'open'
}
