// The actions that read a cache, with or without a loader, and the loader that they share.

import type { Millis } from '../../../../../dist/base/units.js'
import type { Cache, CacheGetOptions, LoadMany } from '../../../../../dist/client/cache/api/api.js'
import { type Call, type Client, nothing, type Request } from '../../history.js'
import { pick } from '../../plan.js'
import { idOf, isOpen, keyName, type Step, type Value } from '../workload.js'
import { loaderFailure, loaderMsMax } from './facts.js'
import type { Act, Recorder } from './recorder.js'
import { tierMsOfLoad } from './tier-checks.js'

/** A read waits this long for a node or the holder, and as long again for a tier. */
const readMsMax: Millis = 2_000
/**
 * A call may also wait for two other loaders, and for a load that holds its lease: five seconds if its thread
 * is blocked, and two more if it writes its value and then its outcome to nodes that hang.
 */
const loadMsMax: Millis = 2 * readMsMax + 7_000 + 2 * loaderMsMax

/** The variants of `getOrSet`. With `tagged` and `unstored`, the loader calls `keep`. */
export type Variant = 'plain' | 'reload' | 'bypass' | 'aborted' | 'explained' | 'tagged' | 'unstored'

type BatchAct = (
  cache: Cache<Value>,
  names: string[],
  calls: readonly Call[],
) => Promise<(Value | undefined)[]>

export class Reads {
  private readonly reading: Partial<Request>
  private readonly loading: Pick<Request, 'boundMs'> & { readonly mayFailWith: readonly string[] }

  constructor(private readonly recorder: Recorder) {
    const { tier, settings } = recorder.facts
    this.reading = { boundMs: tier === undefined ? readMsMax : 2 * readMsMax }
    this.loading = {
      boundMs: loadMsMax + 3 * tierMsOfLoad(tier),
      mayFailWith: settings.timeout === undefined ? [loaderFailure] : [loaderFailure, 'loader-timeout'],
    }
  }

  /** The result of a memoized function can be read only by calling that function. */
  private read(step: Step, name: string, act: Act): Promise<Call> {
    if (this.recorder.facts.layout.isMemoized(step.key)) return this.getOrSet(step)
    return this.recorder.call(step, name, act, this.reading)
  }

  get(step: Step): Promise<Call> {
    return this.read(step, 'get', async (cache, name) => [idOf(await cache.get(name))])
  }

  peek(step: Step): Promise<Call> {
    return this.read(step, 'peek', (cache, name, call) => {
      const hit = cache.peek(name)
      if (hit?.state === 'fresh') this.recorder.facts.freshPeeks.add(call)
      return [idOf(hit?.value)]
    })
  }

  has(step: Step): Promise<Call> {
    return this.read(step, 'has', async (cache, name, call) => {
      const hasValue = await cache.has(name)
      this.recorder.facts.existed.set(call, hasValue)
      return hasValue ? undefined : [nothing]
    })
  }

  /** Reads the tier as the other host would. */
  readTier(step: Step): Promise<Call> | undefined {
    const { tier, layout } = this.recorder.facts
    const stored = tier && layout.storedKeyOf(step.key)
    if (stored === undefined) return undefined
    return this.read(step, 'readTier', () => [idOf(tier?.read(stored)?.value)])
  }

  stats(step: Step): Promise<Call> {
    const act: Act = (cache, _name, call) => this.recorder.facts.stats.set(call, cache.stats())
    return this.recorder.call(step, 'stats', act, this.reading)
  }

  /** A load counts as a write at the moment when its loader starts, which is when it reads the database. */
  private async load(step: Step, caller: Call, argument?: LoadMany, isStored = true): Promise<Value> {
    const { recorder } = this
    const { plan } = recorder.context
    const { random, client } = step
    const ms = pick(random, [0, 5, 50, loaderMsMax]) * random()
    const fails = random() < (plan.habits.includes('failing-loaders') ? 0.5 : 0.05)
    const value = recorder.newValue(step)
    const call = await recorder.call(step, 'load', () => {}, { writes: value.id })
    const load = { caller, returnedAt: Number.POSITIVE_INFINITY, isStored, isAborted: false }
    recorder.facts.loads.set(call, load)
    if (ms > 0) await client.thread.sleep(ms)
    load.returnedAt = client.thread.system.now
    // A memoized function receives no signal.
    load.isAborted = plan.isWide && (argument?.signal.aborted ?? caller.error?.code === 'loader-timeout')
    if (fails) throw new Error(loaderFailure)
    return value
  }

  getOrSet(step: Step, variant: Variant = 'plain'): Promise<Call> {
    const { recorder, loading } = this
    if (recorder.facts.layout.isMemoized(step.key)) return this.callMemoized(step)
    const tags = recorder.tagsOf(step.key)
    const abortMs = variant === 'aborted' ? pick(step.random, [0, 5, loaderMsMax]) * step.random() : undefined
    let isExplained = false
    const explain = () => {
      isExplained = true
    }
    const options: CacheGetOptions = {
      ...(variant !== 'tagged' && tags),
      ...(variant === 'reload' && { mode: 'load' }),
      ...(variant === 'bypass' && { mode: 'bypass' }),
      ...(variant === 'explained' && { explain }),
      ...(abortMs !== undefined && { signal: abortAfter(abortMs, step.client) }),
    }
    const act: Act = async (cache, name, call) => {
      const load = (argument: LoadMany) => {
        if (variant === 'tagged') argument.keep(tags)
        if (variant === 'unstored') argument.keep({ store: false })
        return this.load(step, call, argument, variant !== 'unstored' && variant !== 'bypass')
      }
      const value = await cache.getOrSet(name, load, options)
      if (variant === 'explained' && !isExplained) recorder.context.fail('a call is not explained', call)
      return [idOf(value)]
    }
    const aborted = abortMs !== undefined && {
      boundMs: abortMs,
      mayFailWith: [...loading.mayFailWith, 'aborted'],
    }
    const name = variant === 'reload' || variant === 'bypass' ? variant : 'getOrSet'
    return recorder.call(step, name, act, { ...loading, ...aborted })
  }

  private callMemoized(step: Step): Promise<Call> {
    const act: Act = async (cache, _name, call) => {
      const [find, argument] = this.recorder.memoize(cache, step.key, () => this.load(step, call))
      return [idOf(await find(argument))]
    }
    // The result for a class instance needs a second load, for its token.
    const boundMs = 2 * (this.loading.boundMs ?? 0)
    return this.recorder.call(step, 'cached', act, { ...this.loading, boundMs })
  }

  /** All processes ask for the key at once. */
  getOrSetEverywhere(step: Step): Promise<unknown> {
    const { layout } = this.recorder.facts
    const isShared = !layout.isPerProcess && layout.numberOf(step.key) !== undefined
    const others = this.recorder.clients.filter((client) => isShared && client !== step.client)
    const calls = others.map((client) => runIn(client, step.client, () => this.getOrSet({ ...step, client })))
    return Promise.all([this.getOrSet(step), ...calls])
  }

  /** Returns the step's key and up to two others with the same namespace and tag. */
  private batchOf({ key, random, client }: Step): string[] {
    const { layout } = this.recorder.facts
    const kindOf = (each: string) => `${layout.groupsOf(each)} ${layout.isMemoized(each)}`
    const draw = () => layout.keyFor(keyName(Math.floor(random() * this.recorder.context.plan.keys)), client)
    return [...new Set([key, ...[draw(), draw()].filter((other) => kindOf(other) === kindOf(key))])]
  }

  /** Records one call of a batch once for each of its keys. */
  private batch(step: Step, name: string, request: Partial<Request>, act: BatchAct): Promise<unknown> {
    if (this.recorder.facts.layout.isMemoized(step.key)) return this.getOrSet(step)
    const keys = this.batchOf(step)
    const [names, calls]: [string[], Call[]] = [[], []]
    let start: (values: Promise<(Value | undefined)[]>) => void = () => {}
    const values = new Promise<(Value | undefined)[]>((resolve) => {
      start = resolve
    })
    const partOf = (at: number) => async (cache: Cache<Value>, own: string, call: Call) => {
      names.push(own)
      if (calls.push(call) === keys.length) start(act(cache, names, calls))
      return [idOf((await values)[at])]
    }
    return Promise.all(keys.map((key, at) => this.recorder.call({ ...step, key }, name, partOf(at), request)))
  }

  getMany(step: Step): Promise<unknown> {
    return this.batch(step, 'getMany', this.reading, (cache, names) => cache.getMany(names))
  }

  getOrSetMany(step: Step): Promise<unknown> {
    return this.batch(step, 'getOrSetMany', this.loading, (cache, names, calls) => {
      const loadOne = (name: string, argument: LoadMany) => {
        const caller = calls[names.indexOf(name)] as Call
        return this.load({ ...step, key: caller.key }, caller, argument)
      }
      // The loader counts as running for each key, so it must not fail before all of them have ended.
      const load = async (missing: readonly string[], argument: LoadMany) => {
        const loads = missing.map((name) => loadOne(name, argument))
        await Promise.allSettled(loads)
        return Promise.all(loads)
      }
      return cache.getOrSetMany(names, load, this.recorder.tagsOf(step.key))
    })
  }
}

function abortAfter(ms: Millis, { thread }: Client): AbortSignal {
  const controller = new AbortController()
  thread.post(ms, () => controller.abort())
  return controller.signal
}

/** Runs `work` in another client's thread. Resolves in the caller's when it has ended, or that thread has. */
function runIn(other: Client, caller: Client, work: () => Promise<unknown>): Promise<void> {
  const { thread } = other
  return new Promise((resolve) => {
    const end = () => void (thread.atExit.delete(end) && caller.thread.post(0, resolve))
    thread.atExit.add(end)
    thread.post(0, () => (isOpen(other) ? void work().then(end) : end()))
  })
}
