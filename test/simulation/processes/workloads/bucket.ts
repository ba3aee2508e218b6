// Calls a bucket that is not exact, in either conflict mode or in one that changes, usually with the default
// quorums. In most seeds, each process also keeps a copy of the bucket with a watch.

import type { Millis } from '../../../../dist/base/units.js'
import type { BucketOptions } from '../../../../dist/client/api/api.js'
import type { Conflicts } from '../../../../dist/core/versions/object.js'
import type { Fail } from '../check-calls.js'
import { type Call, type Client, nothing } from '../history.js'
import { pick, weighted } from '../plan.js'
import { BucketCalls } from './bucket-calls.js'
import { BucketChanges } from './bucket-changes.js'
import {
  checkExpiry,
  checkReports,
  checkSiblings,
  effectiveWrites,
  expiriesOf,
  type SiblingRules,
} from './bucket-checks.js'
import { BucketListings, indexes } from './bucket-listings.js'
import { anyValue, checkRegister, precedes } from './register.js'
import { WatchedCopy } from './watched-copy.js'
import {
  type Action,
  anyKey,
  chooseActions,
  isOpen,
  keyName,
  rationed,
  readAll,
  type Step,
  type Value,
  type Workload,
  type WorkloadContext,
} from './workload.js'

interface Settings {
  readonly isStrict: boolean
  readonly isWatched: boolean
  /** The conflict mode with which the bucket starts. */
  readonly conflicts: Conflicts
  readonly isIndexed: boolean
  /** The change of the whole bucket that the seed makes, besides clears. */
  readonly change: 'none' | 'drop' | 'makeExact' | 'properties'
}

const shortTtlMs: Millis = 100
/** A bucket refuses writes while it is dropped or converted, and from a drop until it is opened again. */
const refusals = {
  none: [],
  properties: [],
  makeExact: ['unavailable'],
  // A write that the drop has overtaken at some replicas only is indeterminate.
  drop: ['unavailable', 'bucket-dropped', 'quorum-lost'],
}

function settingsOf({ random, plan }: WorkloadContext, mode: Conflicts | 'changing'): Settings {
  const usual = { isStrict: random() < 0.25, isWatched: random() < 0.7, isIndexed: false }
  if (mode === 'changing')
    return { ...usual, conflicts: random() < 0.75 ? 'last-write-wins' : 'siblings', change: 'properties' }
  if (!plan.isWide) return { ...usual, conflicts: mode, change: 'none' }
  const isPlain = mode === 'last-write-wins'
  const change = pick(random, ['none', 'none', 'none', 'drop', isPlain ? 'makeExact' : 'none'] as const)
  return { ...usual, conflicts: mode, change, isIndexed: isPlain && random() < 0.5 }
}

export class BucketWorkload implements Workload {
  readonly settings: Settings
  readonly actions: readonly Action[]
  readonly queuedActions: readonly Action[] = [(step) => this.calls.update(step)]
  readonly read: Action = (step) => this.calls.get(step)
  private readonly calls: BucketCalls
  private readonly listings: BucketListings
  private readonly changes: BucketChanges
  private readonly copies = new Map<Client, WatchedCopy>()

  constructor(
    private readonly context: WorkloadContext,
    private readonly mode: Conflicts | 'changing',
  ) {
    const { random, plan } = context
    this.settings = settingsOf(context, mode)
    const { isStrict, isIndexed, change } = this.settings
    const mayHaveSiblings = mode !== 'last-write-wins'
    const calls = new BucketCalls(context, { isStrict, mayHaveSiblings, refusals: refusals[change] })
    this.calls = calls
    this.listings = new BucketListings(calls, isIndexed)
    this.changes = new BucketChanges(calls)
    const hasReadingUpdates = !mayHaveSiblings && plan.habits.includes('reading-updates')
    this.actions = [
      ...chooseActions(random, [
        [6, (step) => calls.put(step)],
        [4, this.read],
        [4, (step) => calls.delete(step)],
        [mayHaveSiblings ? 8 : 3, (step) => (mayHaveSiblings ? calls.replace(step) : calls.update(step))],
        [1, (step) => calls.getSync(step)],
      ]),
      ...weighted<Action>([[hasReadingUpdates ? 8 : 0, (step) => calls.readByUpdate(step)]]),
      ...(plan.isWide ? [...this.wideActions(), ...this.changeActions()] : []),
    ]
  }

  private wideActions(): Action[] {
    const { calls, listings, changes, mode } = this
    const ownAction: Action = (step) =>
      mode === 'last-write-wins' ? calls.put(step, { ttl: shortTtlMs }) : calls.update(step)
    const table: [number, Action][] = [
      [1, (step) => calls.has(step)],
      [1, (step) => calls.getMany(step)],
      [1, (step) => calls.putMany(step)],
      [1, (step) => calls.deleteMany(step)],
      [1, (step) => calls.put(step, { returnPrevious: true })],
      [1, (step) => calls.delete(step, true)],
      [1, ownAction],
      [2, rationed(10, (step) => listings.list(step), this.read)],
      [1, rationed(4, (step) => listings.count(step), this.read)],
      [2, rationed(10, (step) => this.writeBeside(step, changes.clear(step)), this.read)],
    ]
    return weighted(table.filter(() => this.context.random() < 0.5))
  }

  private changeActions(): Action[] {
    const { changes, settings } = this
    const actions: Record<Settings['change'], Action | undefined> = {
      none: undefined,
      drop: (step) =>
        this.writeBeside(
          step,
          changes.drop(step, () => this.openBucket(step.client)),
        ),
      makeExact: (step) => this.writeBeside(step, changes.makeExact(step)),
      properties: (step) => changes.reconfigure(step, () => this.writeUsualKeys(step)),
    }
    const action = actions[settings.change]
    return action
      ? weighted([[settings.change === 'properties' ? 6 : 1, rationed(4, action, this.read)]])
      : []
  }

  /** Writes the step's key in rounds of un-awaited calls while the whole bucket changes. */
  private async writeBeside(step: Step, change: Promise<unknown>): Promise<void> {
    const { client, random } = step
    const names = ['put', 'delete', this.mode === 'changing' ? 'replace' : 'update'] as const
    const write = (returnPrevious: boolean) => {
      const name = pick(random, names)
      return name === 'put' && returnPrevious
        ? this.calls.put(step, { returnPrevious })
        : this.calls[name](step)
    }
    let isChanging = true
    const changed = change.then(() => {
      isChanging = false
    })
    for (let left = pick(random, [0, 4, 8]); left > 0 && isChanging && isOpen(client); left--) {
      await Promise.all(Array.from({ length: pick(random, [2, 4, 6]) }, () => write(left % 2 === 1)))
      if (isOpen(client)) await this.read(step)
    }
    await changed
  }

  private writeUsualKeys(step: Step): Promise<unknown> {
    const write = (_: unknown, at: number) =>
      this.calls[pick(step.random, ['put', 'replace', 'delete'] as const)]({ ...step, key: keyName(at) })
    return Promise.all(Array.from({ length: this.context.plan.keys }, write))
  }

  private openBucket({ cluster }: Client) {
    const { context, mode, settings } = this
    // A process that restarts must not undo a change of the mode.
    const keepsMode =
      mode === 'changing' ? context.history.byKey(context.space).size > 0 : mode === 'siblings'
    const options: BucketOptions<Value> = {
      ...(!keepsMode && { conflicts: settings.conflicts }),
      ...(settings.isIndexed && { indexes }),
    }
    return cluster.bucket<Value>(context.space, options)
  }

  open(client: Client): void {
    const { calls, context } = this
    const bucket = this.openBucket(client)
    calls.buckets.set(client, bucket)
    if (this.mode === 'siblings' && context.plan.isWide) {
      const merge = (a: Value, b: Value) => (a.id > b.id ? a : b)
      calls.merging.set(client, client.cluster.bucket<Value>(context.space, { merge }))
    }
    if (this.settings.isWatched) this.copies.set(client, new WatchedCopy(client, bucket, context.plan.keys))
  }

  async audit(client: Client, isFirst: boolean): Promise<void> {
    const { context } = this
    if (this.mode === 'changing') await this.changes.settle(client)
    await readAll(context, client, isFirst, this.read)
    if (context.plan.isWide && isFirst) {
      const step = { client, key: anyKey, random: context.random, valueBytes: 0 }
      await Promise.all([this.listings.list(step, ''), this.listings.count(step)])
    }
    const difference = await this.copies.get(client)?.difference()
    if (difference !== undefined) context.fail("a watcher's copy differs from the bucket", difference)
  }

  /** With a fallback, a sloppy quorum can miss a write until its hints are delivered. */
  private readonly mustSee = (read: Call, write: Call): boolean => {
    const { history, plan } = this.context
    const hasFallback =
      plan.options.nodes > 3 ||
      this.mode === 'changing' ||
      plan.faults.some(({ kind }) => kind === 'change-ring')
    if (!hasFallback || write.name === 'clearBucket' || write.name === 'dropBucket') return true
    // The clear of a prefix deletes the keys that its own listing finds.
    if (write.name === 'clearPrefix') return history.isCalm(write)
    const isStrict = this.settings.isStrict && /^(get|getSync|getMany|has)$/.test(read.name)
    return isStrict || history.isCalm(read) || history.isCalm(write)
  }

  private get siblingRules(): SiblingRules {
    const { history } = this.context
    const covers = (write: Call, put: Call) =>
      this.calls.facts.covered.get(write)?.includes(put.writes ?? nothing) === true
    const modeOf = (write: Call) => this.changes.modeOf(write, this.settings.conflicts)
    const removes = (write: Call, put: Call) => {
      if (write.name === 'clearBucket' || write.name === 'dropBucket') return precedes(put, write)
      const mode = modeOf(write)
      if (mode === undefined) return false
      // A delete without a context removes what its coordinator has, which beside a fault may not be all.
      const isBlind = write.writes === nothing || mode === 'last-write-wins'
      return isBlind ? precedes(put, write) && history.isCalm(write) : covers(write, put)
    }
    // An update replaces all the siblings that were merged for it, and a change of mode may hide some.
    const mayRemove = (write: Call, put: Call) =>
      write.writes === nothing || /update$/i.test(write.name) || this.mode === 'changing'
        ? !precedes(write, put)
        : covers(write, put)
    return { mustSee: this.mustSee, removes, mayRemove }
  }

  private checkReads(calls: readonly Call[], fail: Fail): void {
    const { history } = this.context
    if (this.mode !== 'last-write-wins') return checkSiblings(calls, this.siblingRules, fail)
    const keepsPlace = (write: Call) => write.error?.code === 'aborted-in-flight' && history.isCalm(write)
    const rules = { isCache: false, mustSee: this.mustSee, keepsPlace }
    checkRegister([...calls, ...expiriesOf(calls, this.calls.facts)], rules, fail)
  }

  check(): void {
    const { history, space, plan, fail } = this.context
    const { facts } = this.calls
    const all = [...history.byKey(space)]
    const byKey = new Map(all.filter(([key]) => !key.endsWith(anyKey)))
    const clears = all.flatMap(([key, calls]) =>
      key.endsWith(anyKey) ? calls.filter(({ writes }) => writes === nothing) : [],
    )
    const listed = this.listings.checkAndSplit(byKey.keys())
    for (const [key, own] of byKey) {
      const removals = clears.filter((clear) => key.startsWith(clear.key.slice(0, -1)))
      const calls = [...own, ...removals, ...(listed.get(key) ?? [])].sort((a, b) => a.start - b.start)
      byKey.set(key, calls)
      this.checkReads(calls, fail)
      checkExpiry(calls, facts, fail)
      if (plan.isWide && this.mode !== 'changing') checkReports(calls, facts, history, fail)
    }
    this.checkCounts(byKey)
  }

  /** A count is exact for the keys that are not written during the call. */
  private checkCounts(byKey: ReadonlyMap<string, readonly Call[]>): void {
    for (const [call, { count, covers }] of this.listings.counts) {
      let [least, most] = [0, 0]
      for (const [key, calls] of byKey) {
        if (!covers(key)) continue
        const writes = effectiveWrites(calls).filter(({ start }) => start < call.end)
        const isWritten = writes.some(({ end, outcome }) => end > call.start || outcome !== 'ok')
        const mayFind = (id: number) => {
          let isLegal = true
          this.checkReads([...writes, { ...call, found: [id] }], () => {
            isLegal = false
          })
          return isLegal
        }
        if (!isWritten && !mayFind(nothing)) least++
        if (isWritten || mayFind(anyValue)) most++
      }
      if (count < least || count > most)
        this.context.fail('a count is wrong', call, `expected ${least} to ${most}`)
    }
  }
}
