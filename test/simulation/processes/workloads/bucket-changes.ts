// Changes a bucket as a whole: it clears it, drops it, makes it exact, or sets its properties. A clear or a
// drop counts as a delete of every key that it covers.

import type { Millis } from '../../../../dist/base/units.js'
import type { Bucket, BucketProperties } from '../../../../dist/client/api/api.js'
import type { Conflicts } from '../../../../dist/core/versions/object.js'
import { type Call, type Client, nothing } from '../history.js'
import { pick } from '../plan.js'
import type { BucketCalls } from './bucket-calls.js'
import { drawSignal } from './call-options.js'
import { anyKey, isOpen, keyPrefix, type Step, type Value, wholeBucketMsMax } from './workload.js'

/** A change of the conflict mode, and the repair that the manual asks for before it. */
interface ModeChange {
  readonly to: Conflicts
  readonly repair: Call
  readonly call: Call
}

/** With these, r + w > n still holds, and every write survives the death of its process. */
const otherProperties: readonly Partial<BucketProperties>[] = [
  { dw: 2 },
  { dw: 1 },
  { durability: 'os' },
  { durability: 'disk' },
  { clockEntries: 20 },
]
/** The nodes sweep their surplus copies ten seconds after a bucket has been copied for a lower n. */
const leftoversMs: Millis = 13_000

export class BucketChanges {
  private readonly modeChanges: ModeChange[] = []
  private lastChange: Call | undefined
  private lastLowering: Call | undefined
  /** Properties change one at a time, so that the checks know them. */
  private changer: Client | undefined

  constructor(private readonly calls: BucketCalls) {}

  clear(step: Step): Promise<Call> {
    const { calls } = this
    const prefix = pick(step.random, ['', '', '', keyPrefix, step.key])
    const { options, request } = drawSignal(step, calls.context.plan, calls.settings.refusals)
    // If a later delete of a prefix is refused, the earlier ones make the call indeterminate.
    const mayFailWith = [
      ...request.mayFailWith,
      ...(calls.settings.refusals.includes('unavailable') ? ['quorum-lost'] : []),
    ]
    return calls.call(
      { ...step, key: prefix + anyKey },
      prefix === '' ? 'clearBucket' : 'clearPrefix',
      (bucket) => bucket.clear({ ...options, prefix }),
      { mayFailWith, writes: nothing, boundMs: wholeBucketMsMax },
    )
  }

  /** `reopen` creates the bucket again, which lets the existing objects write. */
  async drop(step: Step, reopen: () => void): Promise<void> {
    const { admin } = step.client.cluster
    const more = { writes: nothing, boundMs: wholeBucketMsMax }
    await this.calls.call({ ...step, key: anyKey }, 'dropBucket', ({ name }) => admin.dropBucket(name), more)
    if (isOpen(step.client)) await this.call(step, 'reopen', reopen)
  }

  makeExact(step: Step): Promise<Call> {
    return this.call(step, 'makeExact', (name) => step.client.cluster.admin.makeExact(name), ['unavailable'])
  }

  private call(
    step: Step,
    name: string,
    act: (bucket: string, call: Call) => unknown,
    mayFailWith?: string[],
  ) {
    const more = { boundMs: wholeBucketMsMax, mayFailWith }
    return this.calls.call({ ...step, key: anyKey }, name, (bucket, call) => act(bucket.name, call), more)
  }

  /** Makes up to three changes of properties, and calls `between` after each. */
  async reconfigure(step: Step, between: () => Promise<unknown>): Promise<void> {
    const { client, random } = step
    if (this.changer?.thread.isDead === false) return
    this.changer = client
    for (let left = pick(random, [1, 2, 3]); left > 0 && isOpen(client); left--) {
      const { n, conflicts } = (this.calls.buckets.get(client) as Bucket<Value>).properties
      const kind = pick(random, ['n', 'n', 'conflicts', 'conflicts', 'other'])
      if (kind === 'conflicts')
        await this.changeMode(step, conflicts === 'siblings' ? 'last-write-wins' : 'siblings')
      else await this.set(step, kind === 'n' ? { n: n === 3 ? 2 : 3 } : pick(random, otherProperties))
      if (isOpen(client)) await between()
    }
    this.changer = undefined
  }

  private set(step: Step, wanted: Partial<BucketProperties>, onStart?: (call: Call) => void): Promise<Call> {
    const { cluster } = step.client
    return this.call(step, `setBucket ${JSON.stringify(wanted)}`, async (bucket, call) => {
      const isAlone = this.lastChange === undefined || this.lastChange.outcome === 'ok'
      if (isAlone) this.lastChange = call
      if (wanted.n === 2) this.lastLowering = call
      onStart?.(call)
      const returned = await cluster.setBucket(bucket, wanted)
      const listed = cluster.buckets().find(({ name }) => name === bucket)?.properties
      const isApplied = (properties: BucketProperties | undefined) =>
        Object.entries(wanted).every(
          ([name, value]) => properties?.[name as keyof BucketProperties] === value,
        )
      if (isAlone && !(isApplied(returned) && isApplied(listed)))
        this.calls.context.fail(
          'a change of properties is not applied',
          call,
          JSON.stringify([returned, listed]),
        )
    })
  }

  /** A repair is complete only while no fault keeps writes in hints. */
  private async changeMode(step: Step, to: Conflicts): Promise<void> {
    const repair = await this.call(step, 'repair', () => step.client.cluster.admin.repair())
    const isRepaired = repair.outcome === 'ok' && this.calls.context.history.isCalm(repair)
    if (isRepaired && isOpen(step.client))
      await this.set(step, { conflicts: to }, (call) => this.modeChanges.push({ to, repair, call }))
  }

  /** Returns the mode in which a write was made, unless a change of the mode leaves that open. */
  modeOf(write: Call, first: Conflicts): Conflicts | undefined {
    const earlier = this.modeChanges.filter(({ repair }) => repair.start < write.end)
    const hasEnded = ({ call }: ModeChange) => call.outcome === 'ok' && call.end < write.start
    return earlier.every(hasEnded) ? (earlier.at(-1)?.to ?? first) : undefined
  }

  /** Waits until the nodes have handed back the copies that a lower n has made surplus. */
  async settle({ thread }: Client): Promise<void> {
    const { now } = thread.system
    const lowering = this.lastLowering
    const ms = lowering === undefined ? 0 : Math.min(now, lowering.endedAt) + leftoversMs - now
    if (ms > 0) await thread.sleep(ms)
  }
}
