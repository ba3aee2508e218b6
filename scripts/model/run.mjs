// One run of the model test, in a process of its own: it opens the directory with one release, takes random
// steps, and ends as planned. It writes each step to its standard output, and sends the model to its parent.

import { once } from 'node:events'
import module from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { Choices } from './choices.mjs'
import { changes, nodeEvents, operations } from './events.mjs'
import { acknowledged, attempted, cleared, flushed, isCertain } from './model.mjs'
import { reads } from './reads.mjs'
import { batchOf, fullValues, writes } from './writes.mjs'

const waitMsMax = 60_000
/** The errors that a call may report when a busy machine pauses a node. A run tolerates only a few. */
const transientCodes = [
  ...['unavailable', 'overloaded', 'recovering', 'decider-changed', 'expired'],
  ...['coordinator-lost', 'quorum-lost', 'batch-incomplete'],
]
const toleratedMax = 3

async function until(what, isDone) {
  for (const deadline = Date.now() + waitMsMax; !(await isDone()); await sleep(10))
    if (Date.now() > deadline) throw new Error(`${what} took over ${waitMsMax} ms`)
}

class Run {
  tolerated = 0

  constructor(cluster, state, plan) {
    Object.assign(this, { cluster, state, plan })
    this.choose = new Choices(state.seed, plan.number)
    this.cache = cluster.cache(state.cache.name, state.cache.options)
    this.models = [...state.buckets, state.counters]
  }

  note(text) {
    console.log(`      ${text}`)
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

  /** Returns up to `count` keys, each with a row whose `id` is unique in the history. */
  newRows(model, count) {
    const { choose, state } = this
    const expires = this.propertiesOf(model).ttl > 0
    return this.certainKeys(model, count).map((key) => {
      const size = choose.oneOf(...state.sizes)
      return [key, { id: ++state.versions, group: choose.below(4), score: choose.below(100), size, expires }]
    })
  }

  /** Makes a call that writes these rows, and records its outcome. A refused call must have no effect. */
  async write(model, rows, call) {
    this.note(rows.map(([key, row]) => `${key}=${row?.id ?? row ?? '-'}`).join(' '))
    const properties = this.propertiesOf(model)
    try {
      const result = await call()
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
    console.log(`    ${name} ${model.name}`)
    this.state.steps++
    try {
      await table[name](this, model, this.bucketOf(model))
    } catch (error) {
      const isModeled = table === reads || table === writes || error.outcome === 'refused'
      if (!isModeled || !transientCodes.includes(error.code)) throw error
      this.tolerate(error)
    }
  }

  /** Each run leaves out some kinds of steps, so that the others meet more often (swarm testing). */
  async takeSteps() {
    const { choose, state, plan } = this
    const events = { ...changes, ...operations, ...(!plan.options.shared && nodeEvents) }
    const subset = (table) => Object.keys(table).filter(() => choose.below(10) < 7)
    const names = new Map([
      [reads, ['getMany', ...subset(reads)]],
      [writes, ['putMany', ...subset(writes)]],
      [events, ['changeQuorums', 'changeDurability', ...subset(events)]],
    ])
    if (plan.number === 1)
      for (const { name, options } of this.models) await this.cluster.setBucket(name, options)
    for (const model of state.buckets) {
      this.note(`${model.name} has ${JSON.stringify(this.propertiesOf(model))}`)
      for (const name of names.get(reads)) await this.step(reads, name, model)
    }
    for (let left = plan.steps; left > 0; left--) {
      const table = choose.oneOf(events, reads, reads, writes, writes, writes)
      const [name, model] = [choose.oneOf(...names.get(table)), choose.oneOf(...state.buckets)]
      if (plan.faults.includes(name)) continue
      await this.step(table, name, model)
      if (table === events) for (const read of ['count', 'getMany']) await this.step(reads, read, model)
    }
  }

  /** Returns how the run ends. The parent then kills this process. */
  async end() {
    const { cluster, state, plan } = this
    const end = plan.end === 'loseStore' && !this.isReplicated ? 'close' : plan.end
    console.log(`    ${end}`)
    if (end === 'loseStore' || plan.mustRepair) await this.repair()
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
  const { Cluster } = await import(plan.entry)
  const log = (level, text) => level !== 'info' && console.log(`      ${level}: ${text}`)
  const run = new Run(await Cluster.open({ ...plan.options, timeout: waitMsMax, log }), state, plan)
  await run.takeSteps()
  // A process that is killed would not save its compiled code for the next runs.
  module.flushCompileCache?.()
  process.send({ end: await run.end(), state })
} catch (error) {
  process.stdout.write('', () => process.send({ failure: `${error.code ?? ''} ${error.stack}`.trim() }))
}
