// One seed of the simulation of short runs (`npm run sim -- --short-runs`). The cluster never runs long
// enough for the reaper's usual rounds, so only its shutdowns can reap. Replicas miss writes, hints stay
// undelivered, old copies arrive during the shutdown, crashes interrupt it, and a run's clock is wrong.
//
// It checks that no deleted value returns, that no live value is lost, and that an undisturbed shutdown
// removes every overdue object on which the replicas agree.

import { type Random, randomBelow, seededRandom } from '../../dist/base/random.js'
import type { Millis } from '../../dist/base/units.js'
import { type Signature, sign } from '../../dist/core/merkle/signature.js'
import { singleAddress } from '../../dist/core/protocol/address.js'
import type { Envelope } from '../../dist/core/protocol/envelope.js'
import { hashOf } from '../../dist/core/ring/ring.js'
import type { Context } from '../../dist/core/versions/object.js'
import { type SimRequest, type SimWrite, textsOf } from '../../dist/lab/sim/client.js'
import { wrongDerivedRow } from '../../dist/lab/sim/derived-check.js'
import type { SimNode } from '../../dist/lab/sim/node.js'
import { World } from '../../dist/lab/sim/world.js'
import { timeOfDeath } from '../../dist/runtime/derived/derived-rows.js'
import { cleanUp, type StepRunner } from '../../dist/runtime/shutdown/cleanup.js'
import { allObjectBounds, keyOfRow } from '../../dist/storage/row-keys.js'
import type { DamageOptions } from './damage/run-damage.js'

const disturbedRuns = 8
const keysPerRun = 8
/** Enough time for any cleanup. */
const ampleMs: Millis = 5_000
const day: Millis = 86_400_000
const year: Millis = 365 * day
/** So short that a run can reap its own tombstones while older copies are still in flight. */
const reapAfterMs: Millis = 20

export function runShortRuns(seed: number, options: DamageOptions = {}) {
  const runs = new ShortRuns(seed, options)
  for (let run = 0; run < disturbedRuns; run++) runs.runDisturbed()
  runs.runUndisturbed()
  runs.runWithWrongClock()
  const { world, violations, outcomes, faults } = runs
  return { violations, outcomes, faults, ...world.summary }
}

class ShortRuns {
  readonly world: World
  readonly violations: { readonly check: string; readonly text: string; readonly at: Millis }[] = []
  readonly outcomes = { written: 0, 'reaped at shutdown': 0 }
  readonly faults = new Map<string, number>()
  private readonly random: Random
  private readonly nodes: readonly SimNode[]
  /** The keys whose last write was acknowledged. A value equals its key. */
  private readonly live = new Map<string, Context>()
  private readonly dead = new Set<string>()
  /** The copies that have arrived during this run. */
  private copies: Envelope[] = []

  constructor(seed: number, options: DamageOptions) {
    this.random = seededRandom(seed, 950)
    const nodes = options.nodes ?? 3 + randomBelow(this.random, 3)
    const n = Math.min(nodes, options.copies ?? 3)
    const warms = this.random() < 0.5
    const transcript = options.trace ? 'lines' : 'digest'
    this.world = new World({ seed, nodes, n, reapAfterMs, warms, transcript }).start()
    this.nodes = [...this.world.nodes.values()]
    this.world.watch = (envelope) => {
      if (envelope.message.type === 'replicate') this.copies.push(envelope)
    }
  }

  runDisturbed(): void {
    const { world, random } = this
    const lagging = this.pickNode().node
    if (this.happens('paused hints', 0.3)) {
      const message = { type: 'pause-hints', owner: lagging, paused: true } as const
      for (const { node } of this.nodes) {
        const to = singleAddress('hinted-handoff', node)
        this.deliver({ to, from: to, request: 0, deadline: 0, message })
      }
    }
    world.jam(lagging, this.happens('missed values', 0.5) ? day : 0)
    for (let left = keysPerRun; left > 0; left--) this.write(`key-${this.outcomes.written++}`, undefined)
    world.jam(lagging, this.happens('missed deletes', 0.2) ? day : 0)
    for (const key of [...this.live.keys()]) {
      if (random() < 0.6) continue
      this.write(key, random() < 0.5 ? { change: 'delete' } : { expires: Math.ceil(world.wall()) + 5 })
    }
    world.jam(lagging, 0)
    world.pass(200 * random())
    const cleanupMs = this.happens('early deadline', 0.2) ? 10 * random() : ampleMs
    this.shutDown(this.happens('interrupted shutdown', 0.3) ? 10 * random() : undefined, cleanupMs)
    this.restart(random() < 0.3 ? day : 0)
    // Reads would repair the replicas that the next shutdown must find to differ.
    if (random() < 0.3) this.checkValues()
  }

  runUndisturbed(): void {
    this.checkValues()
    this.shutDown(undefined)
    this.restart()
    this.shutDown(undefined)
    this.checkRows()
    this.restart()
    this.checkValues()
  }

  runWithWrongClock(): void {
    this.restart(2 * year)
    this.shutDown(undefined)
    this.restart(-2 * year)
    this.shutDown(undefined)
    this.restart()
    this.checkValues()
  }

  /** `death` makes the write delete the key, or replace its value with one that expires. */
  private write(key: string, death: SimWrite | undefined): void {
    const { client, replicaCount } = this.world
    const w = (replicaCount >> 1) + 1
    const context = this.live.get(key)
    const change = death ?? { expires: Math.ceil(this.world.wall()) + year }
    const options = { w, dw: w, conflicts: conflictsOf(key), ...(context && { context }), ...change } as const
    const response = this.responseTo(client.put(key, death === undefined ? key : '', options))
    this.live.delete(key)
    if (response?.type !== 'put-answered') return
    if (death === undefined) this.live.set(key, response.context)
    else this.dead.add(key)
  }

  private shutDown(interruptedAfter: Millis | undefined, cleanupMs: Millis = ampleMs): void {
    const { world, nodes } = this
    const reaped = () => nodes.reduce((sum, node) => sum + (node.dispatcher?.actors.reaper.reaped ?? 0), 0)
    const reapedBefore = reaped()
    const deadline = world.now() + cleanupMs
    const runnerOf =
      ({ dispatcher }: SimNode): StepRunner =>
      (step, done) =>
        world.schedule(this.random(), () => dispatcher?.cleanup.run(step, deadline, () => false, done))
    let isCleanedUp = false
    cleanUp(nodes.map(runnerOf), () => {
      isCleanedUp = true
    })
    world.runUntil(() => isCleanedUp, interruptedAfter)
    this.outcomes['reaped at shutdown'] += reaped() - reapedBefore
    if (interruptedAfter !== undefined) return
    world.pass(5)
    for (const copy of this.copies) if (this.happens('late copy', 0.2)) this.deliver(copy)
    world.pass(5)
    let drained = 0
    for (const node of nodes) {
      node.dispatcher?.engine.journal.drain(() => drained++)
      world.wake(node)
    }
    if (!isCleanedUp || !world.runUntil(() => drained === nodes.length))
      this.report('a shutdown hangs', `${drained} nodes have stopped`)
  }

  private restart(clockChange: Millis = day): void {
    const { world } = this
    world.crashAndRestart('power', this.random())
    world.wallOffset += clockChange
    this.copies = []
    world.runUntil(() => world.whole)
    world.pass(5)
  }

  private checkValues(): void {
    const { client, replicaCount: r } = this.world
    // Hints are delivered in this time.
    this.world.pass(300)
    for (const key of [...this.live.keys(), ...this.dead]) {
      const response = this.responseTo(client.get(key, { r, conflicts: conflictsOf(key) }))
      if (response?.type !== 'get-answered') this.report('a read fails', key)
      else if (textsOf(response.object).includes(key) !== this.live.has(key))
        this.report(this.live.has(key) ? 'an acknowledged write is lost' : 'a deleted key is back', key)
    }
  }

  private checkRows(): void {
    const { world } = this
    const replicas = new Map<string, number>()
    const signature: Signature = { high: 0, low: 0 }
    for (const node of this.nodes) {
      const wrong = wrongDerivedRow(node, world.ring)
      if (wrong !== undefined) this.report('an account is wrong', wrong)
      for (const { row, value } of node.disk.rowsWithin(allObjectBounds.after, allObjectBounds.before)) {
        if (timeOfDeath(value) > world.wall()) continue
        sign(value, hashOf(world.ring, keyOfRow(row)), signature)
        const version = `${JSON.stringify(keyOfRow(row))} with signature ${signature.high}`
        replicas.set(version, (replicas.get(version) ?? 0) + 1)
      }
    }
    for (const [version, count] of replicas)
      if (count === world.replicaCount) this.report('an overdue object is left', version)
  }

  private deliver(envelope: Envelope): void {
    const node = this.world.nodes.get(envelope.to.node) as SimNode
    node.dispatcher?.receive(envelope)
    this.world.wake(node)
  }

  private responseTo(request: SimRequest): SimRequest['response'] {
    this.world.runUntil(() => request.response !== undefined)
    return request.response
  }

  private pickNode(): SimNode {
    return this.nodes[randomBelow(this.random, this.nodes.length)] as SimNode
  }

  private happens(fault: string, probability: number): boolean {
    if (this.random() >= probability) return false
    this.faults.set(fault, (this.faults.get(fault) ?? 0) + 1)
    return true
  }

  private report(check: string, text: string): void {
    this.violations.push({ check, text, at: this.world.now() })
  }
}

function conflictsOf(key: string) {
  return /[02468]$/.test(key) ? 'last-write-wins' : 'siblings'
}
