// Histories of one key on three replicas, alongside an oracle that tracks two sets of events: those that each
// replica has merged, and those that no merged event has replaced. Contexts are reused and joined in any
// order. Replicated objects arrive late, twice or never. Replicas crash back to their last flush, or hand off
// their object.

import { limits } from '../../../dist/base/limits.js'
import { nextSeries } from '../../../dist/core/versions/attempts.js'
import { inLine, type LineEnds } from '../../../dist/core/versions/lines.js'
import { merge } from '../../../dist/core/versions/merge.js'
import type { Context, Dot, StoredObject } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { join, seen } from '../../../dist/core/versions/vector.js'
import { contextAfter, write } from '../../../dist/core/versions/write.js'

type Ids = ReadonlySet<number>

/** The merged events, and those of them that are not replaced. */
interface Exact {
  readonly heard: Ids
  readonly values: Ids
}

interface Copy {
  readonly object: StoredObject | undefined
  readonly exact: Exact
}

interface Replica extends Copy {
  readonly actor: number
  readonly counter: number
  readonly lineEnds: LineEnds
  /** The last event that this replica issued. */
  readonly last: Dot | undefined
  readonly flushed: Copy
}

interface Taken {
  readonly context: Context
  readonly ids: Ids
}

export interface HistoryOptions {
  /** The maximum number of entries in a clock. By default, clocks are not truncated. */
  readonly entriesMax?: number
  readonly crashes?: boolean
}

export type HistoryStep = readonly [kind: number, a: number, b: number, c: number]

const kinds = [
  'put',
  'put',
  'put',
  'put',
  'again',
  'touch',
  'get',
  'join',
  'hear',
  'hear',
  'repair',
  'flush',
  'crash',
  'give',
  'forget',
] as const

const nothing: Copy = { object: undefined, exact: { heard: new Set(), values: new Set() } }
const secondsAtFirst = 1_700_000_000
const replicaCount = 3

export class History {
  replicas: Replica[] = Array.from({ length: replicaCount }, (_, index) => ({
    ...nothing,
    actor: index + 1,
    counter: 0,
    lineEnds: new Map(),
    last: undefined,
    flushed: nothing,
  }))
  /** How often a replica has shown a value that was already replaced. */
  extra = 0
  readonly log: string[] = []
  private readonly options: HistoryOptions
  private readonly taken: Taken[] = []
  private readonly sent: (Copy & { readonly at: number })[] = []
  private readonly dots: Dot[] = []
  private actors = replicaCount
  private lastSeries = 0
  /** Maps the event of a first attempt to the event of its retry. */
  private readonly retries = new Map<number, number>()
  private seconds = secondsAtFirst

  constructor(options: HistoryOptions = {}) {
    this.options = options
  }

  /** Runs one step. Returns a description of the violation that it caused, if any. */
  run([kind, a, b, c]: HistoryStep): string | undefined {
    const at = a % replicaCount
    const other = b % replicaCount
    this.seconds += c % 7 === 0 ? 30 : 1
    switch (kinds[kind % kinds.length]) {
      case 'put':
        return this.put(at, this.contextAt(b))
      case 'again':
        return this.putAgain(at, this.contextAt(b), c)
      case 'touch':
        return this.touch(at)
      case 'get':
        return this.get(at, other)
      case 'join':
        return this.joinContexts(b, c)
      case 'hear': {
        const copy = this.sent[b % Math.max(1, this.sent.length)]
        const isTooLate = copy === undefined || this.seconds - copy.at > limits.transitMsMax / 1000
        return isTooLate ? undefined : this.merge(at, copy, 'merges an old copy')
      }
      case 'repair':
        return this.merge(at, this.replicas[other] as Replica, `is repaired from ${other}`)
      case 'flush':
        return this.set(at, { flushed: this.replicas[at] as Replica }, 'flushes')
      case 'crash': {
        if (this.options.crashes !== true) return undefined
        const { flushed } = this.replicas[at] as Replica
        return this.set(at, { ...copyOf(flushed), ...this.newActor() }, 'crashes')
      }
      case 'give': {
        const copy = this.replicas[at] as Replica
        if (this.options.crashes !== true || other === at || copy.object === undefined) return undefined
        return (
          this.merge(other, copy, `is given the copy of ${at}`) ??
          this.set(at, { ...nothing, flushed: nothing }, 'forgets its copy')
        )
      }
      default:
        ;(this.replicas[at] as Replica).lineEnds.clear()
        return undefined
    }
  }

  /** Merges all replicas: they must agree, and hold exactly the events that no other replaces. */
  settle(): string | undefined {
    for (let round = 0; round < 2; round++) {
      for (let to = 0; to < replicaCount; to++) {
        for (const from of this.replicas) {
          const wrong = this.merge(to, from, 'settles')
          if (wrong !== undefined) return wrong
        }
      }
    }
    return undefined
  }

  private contextAt(b: number): Taken | undefined {
    return b % 5 === 0 ? undefined : this.taken[b % Math.max(1, this.taken.length)]
  }

  private put(at: number, given: Taken | undefined): string | undefined {
    const made = this.write(at, given?.context, given?.ids ?? new Set(), undefined, `put at ${at}`)
    this.taken.push(made)
    return this.check(at) ?? this.checkContext(made)
  }

  /**
   * The first coordinator stops responding, and a second one retries the put. The first may have created its
   * version already, may create it late, or may never do so.
   */
  private putAgain(at: number, given: Taken | undefined, c: number): string | undefined {
    const second = (at + 1 + (c % 2)) % replicaCount
    this.lastSeries = nextSeries(this.lastSeries)
    const [first, again] = [this.lastSeries, this.lastSeries + 1]
    const ids = new Set(given?.ids)
    const lead = (replica: number, attempt: number, earlier: readonly number[], seenIds: Ids) => {
      const before = earlier.map((actor) => ({ actor, counter: 1, time: this.seconds }))
      const context = { clock: join(given?.context.clock ?? [], before), stamp: 0 }
      return this.write(replica, context, seenIds, attempt, `attempt ${attempt} at ${replica}`)
    }
    const isLate = c % 3 === 0
    const firstId = this.dots.length
    if (isLate) {
      // Reserve the first attempt's ID. The retry covers that attempt, whenever it takes effect.
      this.dots.push({ actor: this.actors + 1, counter: 0, attempt: first })
    } else if (c % 3 === 1) {
      lead(at, first, [], ids)
      const wrong = this.check(at)
      if (wrong !== undefined) return wrong
    }
    const hasFirst = c % 3 !== 2
    if (hasFirst) this.retries.set(firstId, this.dots.length)
    const made = lead(second, again, [first], hasFirst ? new Set([...ids, firstId]) : ids)
    this.taken.push(made)
    const wrong = this.check(second) ?? this.checkContext(made)
    if (wrong !== undefined || !isLate) return wrong
    const { object } = this.replicas[at] as Replica
    // A replica that has the later attempt does not coordinate the earlier one.
    if (object?.clock.some(({ actor }) => actor === first)) return undefined
    this.write(at, given?.context, ids, first, `attempt ${first} late at ${at}`, firstId)
    return this.check(at)
  }

  private touch(at: number): string | undefined {
    const { object, exact } = this.replicas[at] as Replica
    if (object === undefined) return undefined
    this.write(at, contextOf(object), this.seenByReader({ object, exact }), undefined, `touch at ${at}`)
    return this.check(at)
  }

  private get(at: number, other: number): string | undefined {
    const [mine, its] = [this.replicas[at] as Replica, this.replicas[other] as Replica]
    const both = mergeCopies(mine, its)
    if (both.object === undefined) return undefined
    const got = { context: contextOf(both.object), ids: this.seenByReader(both) }
    this.taken.push(got)
    this.log.push(`get at ${at} and ${other}`)
    return this.checkContext(got)
  }

  /** A reader of a first attempt has seen the whole put, including a retry that it has not read. */
  private seenByReader({ object, exact }: Copy): Ids {
    const retries = (object?.siblings ?? []).flatMap(
      ({ value }) => this.retries.get(Number(Buffer.from(value).toString())) ?? [],
    )
    return new Set([...exact.heard, ...retries])
  }

  private joinContexts(b: number, c: number): string | undefined {
    const [one, two] = [this.contextAt(b), this.contextAt(c)]
    if (one === undefined || two === undefined) return undefined
    const clock = join(one.context.clock, two.context.clock)
    const both = { context: { clock, stamp: 0 }, ids: new Set([...one.ids, ...two.ids]) }
    this.taken.push(both)
    return this.checkContext(both)
  }

  private write(
    at: number,
    context: Context | undefined,
    ids: Ids,
    attempt: number | undefined,
    what: string,
    id: number = this.dots.length,
  ): Taken {
    this.countOn(at)
    const replica = this.replicas[at] as Replica
    const { object: local, actor, lineEnds, exact } = replica
    const counter = replica.counter + 1
    const event = {
      ...inLine(lineEnds, { actor, counter }, local, context),
      ...(attempt !== undefined && { attempt }),
    }
    const sibling = {
      dot: event,
      stamp: this.seconds * 2048,
      expires: 0,
      deleted: false,
      encoding: 0,
      value: Buffer.from(String(id)),
    }
    const entriesMax = this.options.entriesMax ?? 1000
    const object = write(local, context, sibling, 'siblings', this.seconds, entriesMax)
    this.dots[id] = event
    const values = new Set([...exact.values].filter((each) => !ids.has(each)))
    const changed = { heard: new Set([...exact.heard, ...ids, id]), values: values.add(id) }
    this.set(at, { object, exact: changed, counter, last: event }, `${what}: v${id}`)
    this.sent.push({ object, exact: changed, at: this.seconds })
    return { context: contextAfter(object, context, event, entriesMax), ids: new Set([...ids, id]) }
  }

  /** An actor continues its counter only while its copy holds its last event. */
  private countOn(at: number): void {
    const { last, object } = this.replicas[at] as Replica
    const holdsLast = object?.clock.some(
      ({ actor, counter, line }) => line === undefined && actor === last?.actor && counter >= last.counter,
    )
    if (last !== undefined && holdsLast !== true) this.set(at, this.newActor())
  }

  private newActor(): Pick<Replica, 'actor' | 'counter' | 'last' | 'lineEnds'> {
    return { actor: ++this.actors, counter: 0, last: undefined, lineEnds: new Map() }
  }

  private merge(at: number, copy: Copy, what: string): string | undefined {
    if (copy.object === undefined) return undefined
    this.set(at, mergeCopies(this.replicas[at] as Replica, copy), what)
    return this.check(at)
  }

  private set(at: number, changed: Partial<Replica>, what?: string): undefined {
    this.replicas[at] = { ...(this.replicas[at] as Replica), ...changed }
    if (what !== undefined) this.log.push(`${at} ${what}`)
  }

  private check(at: number): string | undefined {
    const { object, exact } = this.replicas[at] as Replica
    const found = new Set((object?.siblings ?? []).map(({ value }) => Number(Buffer.from(value).toString())))
    const missing = [...exact.values].filter((id) => !found.has(id))
    const extra = [...found].filter((id) => !exact.values.has(id))
    this.extra += extra.length
    if (missing.length > 0) return `replica ${at} has lost v${missing.join(' v')}`
    const isCut = this.options.entriesMax !== undefined
    return extra.length > 0 && !isCut ? `replica ${at} still has v${extra.join(' v')}` : undefined
  }

  /**
   * Checks that a context covers exactly the events that its client has seen. A truncated context may cover
   * fewer.
   */
  private checkContext({ context, ids }: Taken): string | undefined {
    for (const [id, dot] of this.dots.entries()) {
      if (dot.counter === 0) continue
      const isClaimed = seen(context.clock, dot)
      if (isClaimed && !ids.has(id)) return `a context claims v${id}, which its holder has not seen`
      if (!isClaimed && ids.has(id) && this.options.entriesMax === undefined)
        return `a context has forgotten v${id}`
    }
    return undefined
  }
}

function copyOf({ object, exact }: Copy): Copy {
  return { object, exact }
}

function mergeCopies(a: Copy, b: Copy): Copy {
  if (a.object === undefined || b.object === undefined) return copyOf(a.object === undefined ? b : a)
  const isKept = (id: number, other: Exact) => other.values.has(id) || !other.heard.has(id)
  const values = [
    ...[...a.exact.values].filter((id) => isKept(id, b.exact)),
    ...[...b.exact.values].filter((id) => isKept(id, a.exact)),
  ]
  return {
    object: merge(a.object, b.object, 'siblings'),
    exact: { heard: new Set([...a.exact.heard, ...b.exact.heard]), values: new Set(values) },
  }
}
