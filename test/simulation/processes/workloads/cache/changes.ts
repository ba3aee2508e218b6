// The actions that change a cache: `set`, `delete`, `invalidate` and `clear`, on this host and on the other
// one that shares its tier.

import type { Millis } from '../../../../../dist/base/units.js'
import type { TierChange } from '../../../../../dist/client/cache/api/api.js'
import { type Call, nothing, type Request } from '../../history.js'
import { pick } from '../../plan.js'
import type { Step } from '../workload.js'
import { everyKey, groupOf } from './key-layout.js'
import type { Act, Recorder } from './recorder.js'
import { type SimulatedTier, tierFailure } from './simulated-tier.js'

/** A change may take this long after its `timeout` to remove the old value. */
const removalMs: Millis = 1_000
/** Outside of faults, every process has applied a change of the other host within this time. */
const announcementMsMax: Millis = 500

type How = 'stale' | 'gone' | undefined

export class Changes {
  constructor(private readonly recorder: Recorder) {}

  set(step: Step, ttl?: Millis): Promise<Call> {
    const { recorder } = this
    if (recorder.facts.layout.isMemoized(step.key)) return this.delete(step)
    const value = recorder.newValue(step)
    if (ttl !== undefined) recorder.facts.ttls.set(value.id, ttl)
    const options = { ...recorder.tagsOf(step.key), ...(ttl !== undefined && { ttl }) }
    return this.change(step, 'set', (cache, name) => cache.set(name, value, options), { writes: value.id })
  }

  delete(step: Step): Promise<Call> {
    const { recorder } = this
    const { layout, existed } = recorder.facts
    const remove: Act = (cache, name) => {
      if (!layout.isMemoized(step.key)) return cache.delete(name)
      const [find, argument] = recorder.memoize(cache, step.key, () => Promise.reject())
      return find.delete(argument)
    }
    return this.change(step, 'delete', (cache, name, call) => {
      const result = remove(cache, name, call) as Promise<boolean>
      // The history records the error.
      result.then(
        (hadValue) => existed.set(call, hadValue),
        () => {},
      )
      return result
    })
  }

  invalidate(step: Step): Promise<Call> {
    const tag = this.recorder.facts.layout.tagOf(step.key) ?? 'unused'
    const how = pick(step.random, ['gone', undefined] as const)
    const path = this.scopeOf(step)
    const invalidate = () => this.recorder.namespaceOf(step.client, path).invalidate(tag, how)
    const request = { key: groupOf(path, tag), excludesTier: 'cache' } as const
    return this.change(step, this.nameOf('invalidate', how), invalidate, request)
  }

  clear(step: Step, how: How): Promise<Call> {
    const path = this.scopeOf(step)
    const clear = () => this.recorder.namespaceOf(step.client, path).clear(how)
    const request = { key: groupOf(path, everyKey), excludesTier: 'cache' } as const
    return this.change(step, this.nameOf('clear', how), clear, request)
  }

  /** An invalidation is recorded as `markStale` if its values may still be served. */
  private nameOf(name: string, how: How): string {
    const { stale, grace } = this.recorder.facts.settings
    return how !== 'gone' && (stale ?? grace) !== undefined ? 'markStale' : name
  }

  /** Chooses the key's namespace, or one that encloses it. */
  private scopeOf({ key, random }: Step): readonly string[] {
    const { layout } = this.recorder.facts
    const { path } = layout.placeOf(key)
    const depthMin = layout.isPerProcess ? 1 : 0
    if (path.length === depthMin) return path
    return path.slice(0, depthMin + Math.floor(random() * (path.length - depthMin + 1)))
  }

  private change(step: Step, name: string, act: Act, more: Partial<Request> = {}): Promise<Call> {
    const { recorder } = this
    const { tier } = recorder.facts
    const request = { writes: nothing, extraMs: removalMs, excludesTier: 'key', ...more } as const
    if (tier === undefined) return recorder.call(step, name, act, request)
    return recorder.call(step, name, act, { ...request, mayFailWith: failuresOf(tier) })
  }

  /** The other host changes the tier. The call lasts until every process must have heard of that. */
  changeElsewhere(step: Step, tier: SimulatedTier): Promise<Call> {
    const { recorder } = this
    const { layout, foreign } = recorder.facts
    const record = (name: string, request: Partial<Request>, change: TierChange, apply: () => void) => {
      const act: Act = (_cache, _name, call) => {
        foreign.add(call)
        apply()
        tier.announce(change)
        return step.client.thread.sleep(announcementMsMax)
      }
      return recorder.call(step, name, act, { writes: nothing, ...request })
    }
    const stored = layout.storedKeyOf(step.key)
    const kind = pick(step.random, ['set', 'set', 'delete', 'invalidate'])
    if (stored === undefined || kind === 'invalidate') {
      const key = layout.tagOf(step.key)
      const tags = key === undefined ? undefined : [key]
      const change = { tags: tags ?? 'all', how: 'gone' } as const
      return record('invalidate', { key: key ?? everyKey }, change, () => tier.invalidate(tags))
    }
    const entry =
      kind === 'set' ? { value: recorder.newValue(step), tags: layout.storedTagsOf(step.key) } : undefined
    return record(kind, { writes: entry?.value.id ?? nothing }, { keys: [stored] }, () =>
      tier.store(stored, entry),
    )
  }
}

function failuresOf({ profile: { fault } }: SimulatedTier): string[] {
  return fault === undefined ? [] : fault === 'silent' ? [tierFailure, 'tier-failed'] : [tierFailure]
}
