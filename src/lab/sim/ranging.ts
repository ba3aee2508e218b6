// A workload of range queries (core/protocol/range.ts). Each value has a place, a number by which it can be
// sorted. Values are written, deleted and left to expire while clients query all keys, ordered by key or by
// place. A range query must return each key at the place of a write that a get could return. Each query
// runs twice: on shared memory if possible, and with messages.

import { limits } from '../../base/limits.js'
import { type Random, randomBelow } from '../../base/random.js'
import type { Key, Millis } from '../../base/units.js'
import { boundsAfter, end, type Page } from '../../core/indexing/pages.js'
import { keyOfEntry, termsOf } from '../../core/indexing/terms.js'
import { textsIn } from '../../core/protocol/key-list.js'
import type { Range } from '../../core/protocol/range.js'
import { latestOf } from '../../core/versions/merge.js'
import { unkept } from '../../runtime/shared/shared-ranges.js'
import type { Checks } from './checks.js'
import { internalKey, keyOf } from './client.js'
import { placeField, type SimWritten } from './oracle.js'
import type { SimOperation } from './plan.js'
import { copiesOf, type Replica } from './replicas.js'
import { nothingSeen, type Sessions } from './sessions.js'

/** The prefix of this workload's keys. */
const name = 'l.range'
const placesMax = 100

export class Ranging {
  /** The place of each write, by its id. */
  private readonly places = new Map<string, number>()

  constructor(
    private readonly sessions: Sessions,
    private readonly checks: Checks,
  ) {}

  act(operation: SimOperation, random: Random): void {
    const { sessions } = this
    const what = random()
    if (what < 0.45) return this.ask(operation, random)
    const isDelete = what > 0.9
    const place = randomBelow(random, placesMax)
    const expires = random() < 0.2 ? sessions.world.wall() + random() * 5_000 : 0
    const seen = random() < 0.5 ? sessions.memoryOf(operation) : nothingSeen
    const { id } = sessions.write(operation, operation.key, { isDelete, seen, place, expires })
    this.places.set(id, place)
  }

  private ask(operation: SimOperation, random: Random): void {
    const { sessions, checks } = this
    const { world, oracle } = sessions
    const present = sessions.present(name)
    const due = new Map<string, readonly SimWritten[]>()
    for (const key of oracle.keys)
      if (key.startsWith(name) && !oracle.isCleared(key)) due.set(key, checks.mustSee(operation, key))
    const fields = random() < 0.3 ? [] : [placeField]
    const isReverse = random() < 0.5
    const message: Range = {
      type: 'range',
      prefix: internalKey(present).slice(0, internalKey(present).indexOf('\0') + 1),
      fields,
      // A query in key order must be limited to the prefix, because the bucket also has other keys.
      from: fields.length === 0 ? name : '',
      to: fields.length === 0 ? name + end : end,
      limit: random() < 0.5 ? 100 : 1 + randomBelow(random, 4),
      isReverse,
      n: world.replicaCount,
      r: operation.r,
    }
    const begin = () => ({ due, begunAt: world.now(), proposed: new Map(), pages: 0 })
    const isForAll = this.readSharedMemory(message, begin()) === unkept
    this.send(operation, { ...message, isForAll }, begin())
  }

  /** Reads the nodes' lists, as clients do before they send a request. Returns the last result. */
  private readSharedMemory(first: Range, query: RangeQuery): unknown {
    const { world, outcomes } = this.sessions
    // With w = n, the read uses no more than r replicas, which could hide a stale one.
    const read = (message: Range) => world.shared.ranges.read(message, world.replicaCount, world.wall())
    for (let message: Range | undefined = first; message !== undefined;) {
      const page = read(message)
      if (typeof page !== 'object') return page
      outcomes.glances++
      message = this.notePage(message, page, query)
    }
    const counted = read({ ...first, limit: 0 })
    const listed = [...query.proposed.values()].flat().length
    if (typeof counted !== 'object' || counted.count === listed) return counted
    // Each page uses the replicas that have its entries in memory. A single page uses those of the count.
    const whole = read({ ...first, limit: limits.sharedCountMax })
    const isLikeWhole = typeof whole === 'object' && whole.entries.length === counted.count
    if (!isLikeWhole || Math.abs(counted.count - listed) > this.surplusVersions(query))
      this.checks.fail('a range is wrong', `it has ${listed} entries, but its count is ${counted.count}`)
    return counted
  }

  /** Counts the versions by which the replicas of the query's keys differ. */
  private surplusVersions({ due }: RangeQuery): number {
    const stampOf = (copy: Replica) => (typeof copy === 'object' ? latestOf(copy).stamp : copy)
    const versionsOf = (key: string) => new Set(copiesOf(this.sessions.world, key).map(stampOf)).size
    return due.keys().reduce((sum, key) => sum + versionsOf(key) - 1, 0)
  }

  private send(operation: SimOperation, message: Range, query: RangeQuery): void {
    const { sessions } = this
    const request = sessions.world.client.send(message, operation.timeoutMs, operation.via)
    sessions.trackRead(request, (response) => {
      if (response.type !== 'range-answered') return
      const next = this.notePage(
        message,
        { entries: textsIn(response.entries), isCut: response.isCut },
        query,
      )
      if (next !== undefined) this.send(operation, next, query)
    })
  }

  /** Returns the request for the next page, or checks the whole range after the last one. */
  private notePage(message: Range, { entries, isCut }: Page, query: RangeQuery): Range | undefined {
    const { fields, isReverse } = message
    query.pages++
    this.checkOrder(message, entries)
    for (const entry of entries) {
      const key = keyOf((message.prefix + keyOfEntry(entry, fields.length)) as Key)
      query.proposed.set(key, [...(query.proposed.get(key) ?? []), entry])
    }
    const last = entries.at(-1)
    if (isCut && last !== undefined) return { ...message, ...boundsAfter(message, last, isReverse) }
    this.compare(message, query)
    return undefined
  }

  private checkOrder({ from, to, isReverse }: Range, entries: readonly string[]): void {
    const sorted = [...new Set(entries)].sort()
    if (isReverse) sorted.reverse()
    const isWithin = entries.every((entry) => entry >= from && entry < to)
    if (!isWithin || sorted.join(end) !== entries.join(end))
      this.checks.fail(
        'a range is wrong',
        `out of order: ${entries.map((entry) => JSON.stringify(entry)).join(' ')}`,
      )
  }

  /**
   * The entry that the query returned for a key must come from its latest acknowledged write, or from a write
   * that may have replaced it.
   */
  private compare({ fields }: Range, { due, begunAt, proposed, pages }: RangeQuery): void {
    const { sessions, checks, places } = this
    const { oracle } = sessions
    checks.noteWall()
    for (const [key, mustSee] of due) {
      const writes = oracle.writesOf(key)
      if (oracle.isCleared(key) || writes.some(({ at }) => at >= begunAt)) continue
      // A write that has not reached all replicas may have moved the key across a page boundary.
      const latest = mustSee.at(-1)?.at ?? 0
      const isSpreading = (write: SimWritten) => write.at > latest && write.fate !== 'refused'
      if (pages > 1 && writes.some(isSpreading)) continue
      const entries = proposed.get(key) ?? []
      const isProposed = ({ id }: SimWritten) =>
        entries.some((entry) => fields.length === 0 || entry.startsWith(termsOf([places.get(id)]) as string))
      const ids = writes.filter((write) => !write.isDelete && isProposed(write)).map(({ id }) => id)
      // A replica that has not received a delete may still return the key. A subsequent get decides whether
      // it exists.
      const found = { key, ids, isDead: true }
      const missing = mustSee.filter(
        (write) => !write.isDelete && oracle.survives(write) && checks.judge.isMissing(write, found),
      )
      if (missing.length === 0) continue
      const shown = `returned ${ids.join(' ') || 'nothing'} instead of ${missing.map(({ id }) => id).join(' ')}`
      checks.fail('a range is wrong', `${key} by ${fields.join(' ') || 'key'}: ${shown}`)
    }
  }
}

interface RangeQuery {
  readonly due: ReadonlyMap<string, readonly SimWritten[]>
  readonly begunAt: Millis
  readonly proposed: Map<string, readonly string[]>
  pages: number
}
