// One run of the model test, in a process of its own: it opens the directory with one release, takes random
// steps, and ends as planned. It writes each step to its standard output, and sends the model to its parent.

import { once } from 'node:events'
import module from 'node:module'
import { remainingNodeCount } from '../../dist/core/ring/ring.js'
import { Choices } from './choices.mjs'
import { changes, nodeEvents, operations } from './events.mjs'
import { homeSteps } from './home.mjs'
import { keyCycles } from './key-cycles.mjs'
import { acknowledged, attempted, check, cleared, flushed, isCertain } from './model.mjs'
import { reads } from './reads.mjs'
import { until, waitMsMax } from './waiting.mjs'
import { Watcher } from './watcher.mjs'
import { batchOf, fullValues, writes } from './writes.mjs'

/** The errors that a call may report when a busy machine pauses a node. A run tolerates only a few. */
const transientCodes = [
  ...['unavailable', 'overloaded', 'recovering', 'decider-changed', 'expired'],
  ...['coordinator-lost', 'quorum-lost', 'batch-incomplete'],
]
const toleratedMax = 3
const stepsAfterOtherHost = 15

async function open({ entry }, options) {
  const { Cluster } = await import(entry)
  const log = (level, text) => level !== 'info' && console.log(`      ${level}: ${text}`)
  return Cluster.open({ ...options, timeout: waitMsMax, log })
}

class Run {
  tolerated = 0
  /** The watcher of each model whose bucket is watched. */
  watchers = new Map()

  constructor(cluster, state, plan) {
    Object.assign(this, { cluster, state, plan })
    this.choose = new Choices(state.seed, plan.number)
    this.cache = cluster.cache(state.cache.name, state.cache.options)
    this.models = [...state.buckets, state.counters]
  }

  note(text) {
    console.log(`      ${text}`)
  }

  open(options) {
    return open(this.plan, options)
  }

  /** Passes no options, so that the bucket depends on the stored ones. */
  bucketOf({ name }) {
    return this.cluster.bucket(name)
  }

  propertiesOf(model) {
    if (model !== this.state.cache) return this.bucketOf(model).properties
    return { durability: model.options.keep === 'restart' ? 'disk' : 'memory', dw: 1 }
  }

  certainKeys(model, count) {
    return this.choose.keys(count).filter((key) => isCertain(model, key))
  }

  /** Returns a row whose `id` is unique in the history. */
  newRow(model, size) {
    const { choose, state } = this
    const expires = this.propertiesOf(model).ttl > 0
    return { id: ++state.versions, group: choose.below(4), score: choose.below(100), size, expires }
  }

  /** Returns up to `count` keys, each with a new row. */
  newRows(model, count) {
    const { choose, state } = this
    return this.certainKeys(model, count).map((key) => [
      key,
      this.newRow(model, choose.oneOf(...state.sizes)),
    ])
  }

  /**
   * Makes a call that writes these rows, and records its outcome. A refused call must have no effect.
   * `events` lists the types of event that may report the write, if they are not simply `put` or `delete`.
   */
  async write(model, rows, call, events) {
    this.note(rows.map(([key, row]) => `${key}=${row?.id ?? row ?? '-'}`).join(' '))
    const properties = this.propertiesOf(model)
    const expectEvents = this.watchers.get(model)?.beginWrite(rows, events)
    try {
      const result = await call()
      expectEvents?.()
      for (const [key, row] of rows) acknowledged(model, key, row, properties)
      return result
    } catch (error) {
      if (error.outcome !== 'refused') for (const [key, row] of rows) attempted(model, key, row, properties)
      throw error
    }
  }

  tolerate(error) {
    this.note(`tolerated: ${error.message}`)
    this.state.tolerated++
    if (++this.tolerated > toleratedMax) throw error
  }

  async watch(model, areReplicasEqual) {
    const watcher = new Watcher(model, this.bucketOf(model))
    this.watchers.set(model, watcher)
    await watcher.start(areReplicasEqual)
  }

  async checkEvents(model) {
    await this.watchers.get(model)?.check((error) => {
      if (!transientCodes.includes(error.code)) throw error
      this.note(`a get of the watcher failed: ${error.message}`)
    })
  }

  noteFlush() {
    for (const model of this.models) flushed(model, this.propertiesOf(model))
  }

  get members() {
    return this.cluster.admin.ring().nodes.map(({ node }) => node)
  }

  get isReplicated() {
    return this.models.every((model) => this.propertiesOf(model).n > 1 && this.propertiesOf(model).w > 1)
  }

  /** Waits until all nodes have caught up, and no partition is moving. */
  settle() {
    return until('the recovery', () => {
      const { nodes } = this.cluster.status()
      return !this.cluster.ring.change && nodes.every(({ state, complete }) => state === 'up' && complete)
    })
  }

  /** Brings every write to all its replicas, which also completes a change of n. */
  async repair() {
    await this.settle()
    await until('the repair', async () => {
      const { missing } = await this.cluster.admin.repair()
      return missing === 0 && !this.cluster.status().partitionsToCopy
    })
  }

  async restartNode(stop) {
    await this.settle()
    const node = this.choose.oneOf(...this.members)
    const restarts = () => this.cluster.status().nodes.find((each) => each.node === node).generation
    const before = restarts()
    await stop(node)
    await until('the restart', () => restarts() > before)
    await this.settle()
  }

  async step(table, name, model) {
    if (this.plan.faults.includes(name)) return
    console.log(`    ${name} ${model.name}`)
    this.state.steps++
    try {
      await table[name](this, model, this.bucketOf(model))
    } catch (error) {
      const isModeled = [reads, writes, keyCycles].includes(table) || error.outcome === 'refused'
      if (!isModeled || !transientCodes.includes(error.code)) throw error
      this.tolerate(error)
    }
  }

  async start() {
    const { cluster, state, plan } = this
    const nodes = remainingNodeCount(cluster.ring)
    check(nodes === state.nodes, `the cluster has ${nodes} nodes instead of ${state.nodes}`)
    // A restored bucket gets its home back only when the application asks for it.
    for (const { name, options } of this.models)
      if (plan.number === 1 || options.home) await cluster.setBucket(name, options)
    if (plan.options.home) await cluster.ready()
    if (plan.watch === 'never' || plan.faults.includes('watch')) return
    const isRepaired = plan.watch === 'after a repair'
    if (isRepaired) await this.repair()
    for (const model of state.buckets) await this.watch(model, isRepaired && !model.options.home)
  }

  /** Takes every kind of write once in the default bucket. */
  async tour() {
    const [model] = this.state.buckets
    for (const table of [writes, keyCycles])
      for (const name of Object.keys(table)) await this.step(table, name, model)
    for (const name of Object.keys(reads)) await this.step(reads, name, model)
  }

  /** Each run leaves out some kinds of steps, so that the others meet more often (swarm testing). */
  async takeSteps() {
    const { choose, state, plan } = this
    const events = { ...changes, ...operations, ...(!plan.options.shared && nodeEvents) }
    const subset = (table) => Object.keys(table).filter(() => choose.below(10) < 7)
    const names = new Map([
      [reads, ['getMany', ...subset(reads)]],
      [writes, ['putMany', ...subset(writes)]],
      [keyCycles, ['reuseKey', ...subset(keyCycles)]],
      [events, ['changeQuorums', 'changeDurability', ...subset(events)]],
    ])
    for (const model of state.buckets) {
      this.note(`${model.name} has ${JSON.stringify(this.propertiesOf(model))}`)
      for (const name of names.get(reads)) await this.step(reads, name, model)
    }
    for (let left = plan.steps; left > 0; left--) {
      const table = choose.oneOf(events, reads, reads, writes, writes, writes, keyCycles)
      const [name, model] = [choose.oneOf(...names.get(table)), choose.oneOf(...state.buckets)]
      if (table === events) for (const watcher of this.watchers.values()) watcher.allowAllEvents()
      await this.step(table, name, model)
      if (table === events) for (const read of ['count', 'getMany']) await this.step(reads, read, model)
      const homed = state.buckets.find(({ options }) => options.home)
      if (homed !== undefined && left === stepsAfterOtherHost)
        await this.step(homeSteps, 'useOtherHost', homed)
    }
  }

  /** Returns how the run ends. The parent then kills this process. */
  async end() {
    const { cluster, state, plan } = this
    const end = plan.end === 'loseStore' && !this.isReplicated ? 'close' : plan.end
    // A crash must follow the last write closely.
    if (end !== 'kill') for (const model of this.watchers.keys()) await this.step(reads, 'events', model)
    console.log(`    ${end}`)
    state.nodes = remainingNodeCount(cluster.ring)
    const hasExact = state.buckets.some(({ options }) => options.exact)
    const mustFinish = plan.mustFinishExactCopies && hasExact && cluster.status().partitionsToCopy > 0
    if (end === 'loseStore' || mustFinish) await this.repair()
    if (end === 'kill') {
      const model = this.choose.oneOf(...state.buckets)
      const rows = batchOf(this, model, this.choose.oneOf(0, 5))
      for (const [key, row] of rows) attempted(model, key, row, this.propertiesOf(model))
      this.bucketOf(model)
        .putMany(fullValues(rows))
        .catch(() => {})
      return end
    }
    if (end === 'restore') {
      await cluster.admin.backup(`${plan.options.dir}.rsb`)
      for (const model of this.models) if (this.propertiesOf(model).durability === 'memory') cleared(model)
    }
    this.noteFlush()
    await cluster.close()
    return end
  }
}

const [{ state, plan }] = await once(process, 'message')
process.on('disconnect', () => process.exit(1))
try {
  const run = new Run(await open(plan, plan.options), state, plan)
  await run.start()
  if (plan.hasTour) await run.tour()
  await run.takeSteps()
  // A process that is killed would not save its compiled code for the next runs.
  module.flushCompileCache?.()
  process.send({ end: await run.end(), state })
} catch (error) {
  process.stdout.write('', () => process.send({ failure: `${error.code ?? ''} ${error.stack}`.trim() }))
}
