// The events of the model test: changes of properties, an operator's calls, and failures of nodes.

import { hour, MiB } from './choices.mjs'
import { checkCount, cleared, flushed, isCertain, promoted } from './model.mjs'
import { clearKeys } from './writes.mjs'

/** Changes properties through `setBucket` or `bucket`. The cluster's defaults change between runs. */
async function change(run, model, properties) {
  const route = run.choose.oneOf('setBucket', 'bucket')
  run.note(`${route} ${JSON.stringify(properties)}`)
  const before = run.propertiesOf(model)
  await run.cluster[route](model.name, properties)
  model.options = { ...model.options, ...properties }
  const after = run.propertiesOf(model)
  if (before.durability !== 'memory' || after.durability === 'memory') return
  promoted(model)
  if (route === 'setBucket') flushed(model, after)
}

export const changes = {
  async changeQuorums(run, model, { properties }) {
    if (model.options.exact) return
    const quorums = run.choose.quorums()
    // The next run passes the model's options again, including the dw of a bucket that was exact.
    const dw = Math.max(model.options.dw ?? 0, run.plan.faults.includes('lowersDw') ? properties.dw : 0)
    await change(run, model, dw > quorums.w ? { ...quorums, dw: quorums.w } : quorums)
  },

  async changeExactQuorums(run, model) {
    if (!model.options.exact || model.options.home) return
    const quorums = run.choose.quorums()
    await change(run, model, { ...quorums, dw: quorums.w })
  },

  async changeExactDurability(run, model) {
    if (model.options.exact && !model.options.home)
      await change(run, model, { durability: run.choose.oneOf('os', 'disk') })
  },

  async leaveExact(run, model) {
    if (!model.options.exact || model.options.home || run.state.transactional?.includes(model.name)) return
    const mode = run.choose.oneOf({ exact: false }, { conflicts: 'siblings', indexes: {} })
    await change(run, model, mode)
    const { exact: _exact, ...others } = model.options
    model.options = { conflicts: 'last-write-wins', ...others }
  },

  async changeDurability(run, model, { properties }) {
    if (model.options.exact || model.options.home) return
    const toMemory = run.state.fitsInMemory && properties.durability !== 'memory'
    await change(run, model, { durability: toMemory ? 'memory' : run.choose.oneOf('os', 'disk') })
  },

  async changeDw(run, model) {
    if (!model.options.exact) await change(run, model, { dw: run.choose.oneOf(0, 1) })
  },

  async changeConflicts(run, model, { properties }) {
    if (model.options.exact || model.options.home) return
    if (properties.conflicts === 'siblings') return change(run, model, { conflicts: 'last-write-wins' })
    await run.repair()
    await change(run, model, { conflicts: 'siblings', indexes: {} })
  },

  async changeIndexes(run, model) {
    if (model.options.conflicts === 'last-write-wins')
      await change(run, model, { indexes: run.choose.indexes() })
  },

  changeTtl: (run, model) => change(run, model, { ttl: run.choose.oneOf(0, hour) }),
  changeMemory: (run, model) => change(run, model, { memory: run.choose.oneOf(0, 2 * MiB) }),

  /** A clock that is pruned can show a replaced value again, so both limits are generous. */
  changeClockEntries: (run, model) => change(run, model, { clockEntries: run.choose.oneOf(30, 40) }),

  async changeCache(run) {
    const { choose, cluster, state } = run
    const keep = choose.oneOf('process', 'restart')
    state.cache.options = { keep, ttl: choose.oneOf(hour, 2 * hour), values: choose.oneOf('own', 'shared') }
    run.note(JSON.stringify(state.cache.options))
    run.cache = cluster.cache(state.cache.name, state.cache.options)
  },

  async makeExact(run, model, { properties }) {
    if (properties.conflicts === 'siblings' || properties.durability === 'memory' || model.options.home)
      return
    await run.settle()
    await run.cluster.admin.makeExact(model.name)
    model.options = { ...model.options, exact: true, dw: properties.w }
  },

  /** Only an uncertain key may have siblings, and each of them is a candidate. */
  async makeAnyExact(run, model, { properties }) {
    if (model.options.exact || model.options.home) return
    await run.settle()
    const keepLatest = [...model.rows.keys()].some((key) => !isCertain(model, key))
    await run.cluster.admin.makeExact(model.name, { keepLatest })
    const after = run.propertiesOf(model)
    const { conflicts, durability } = after
    model.options = { ...model.options, exact: true, conflicts, durability, dw: properties.w }
    if (properties.durability === 'memory') promoted(model)
    flushed(model, after)
  },
}

export const operations = {
  async clear(run, model, bucket) {
    if (model.options.home) return clearKeys(run, model, bucket)
    checkCount(model, await bucket.clear())
    cleared(model)
  },

  async drop(run, model) {
    if (model.options.home) return
    await run.watchers.get(model)?.stop()
    await run.cluster.admin.dropBucket(model.name)
    cleared(model)
    model.options = run.choose.bucketOptions()
    await run.cluster.setBucket(model.name, model.options)
    if (run.watchers.has(model)) await run.watch(model, false)
  },

  async flush(run) {
    await run.cluster.admin.flush()
    run.noteFlush()
  },
}

/** These events need the owning thread, so a shared cluster has none of them. */
export const nodeEvents = {
  async killNode(run) {
    await run.restartNode((node) => run.cluster.faults.kill(node))
  },

  async wipeNode(run) {
    if (!run.isReplicated) return
    await run.repair()
    await run.restartNode((node) => run.cluster.faults.wipe(node))
  },

  /** The following steps run while the partitions move. */
  async resize(run) {
    await run.settle()
    const { admin } = run.cluster
    admin.plan(run.members.length > 3 ? { leave: [run.choose.oneOf(...run.members)] } : { join: 1 })
    await admin.commit()
  },
}
