// The client sessions of a run. Each client remembers the context of its last read of a key, and may write
// with or without it. The oracle records every write before it is sent, and the checks see every response
// before the workload does. Workloads (workload.ts) call `read`, `write` and `list`.

import type { Key, Millis, Partition } from '../../base/units.js'
import type { ClientMessage } from '../../core/protocol/envelope.js'
import { keysIn } from '../../core/protocol/key-list.js'
import type { Scan } from '../../core/protocol/pages.js'
import { KeyWords } from '../../core/ring/key-words.js'
import { hashOf, partitionOf } from '../../core/ring/ring.js'
import type { Context, StoredObject } from '../../core/versions/object.js'
import { contextOf } from '../../core/versions/read.js'
import type { Checks } from './checks.js'
import { internalKey, keyIn, keyOf, type SimRequest, type SimWrite, simBucket } from './client.js'
import { ExactHistories, type ExactSeen } from './exact.js'
import type { SimNode } from './node.js'
import { conflictsOf, fateOf, foundOf, Oracle, placedValue, type SimWritten } from './oracle.js'
import { OtherHost } from './other-host.js'
import type { SimOperation } from './plan.js'
import { throughToken } from './tokens.js'
import type { World } from './world.js'

/** A client's knowledge of one key. */
export interface KeyKnowledge {
  readonly context: Context | undefined
  /** The ids that the context certainly covers, and those that it may cover. */
  readonly history: ReadonlySet<string>
  readonly covered: ReadonlySet<string>
}

export const nothingSeen: KeyKnowledge = { context: undefined, history: new Set(), covered: new Set() }

/**
 * After a node has lost its data, the latest `rereadsMax` keys are each read `rereadsMax` times, at intervals
 * of `rereadEveryMs`.
 */
const rereadsMax = 10
const rereadEveryMs: Millis = 3
const rereadMsMax: Millis = 60_000
const rereadOperation: SimOperation = {
  index: 1,
  at: 0,
  client: 9,
  style: 'register',
  key: '',
  w: 0,
  r: 1,
  dw: 0,
  level: 'disk',
  isStrict: true,
  timeoutMs: 500,
  via: 0,
  seed: 0,
}

/** A client remembers a key across clears of its bucket, because its contexts stay valid. */
function placeOf({ client }: SimOperation, key: string): string {
  return `${client} ${keyIn(0, key)}`
}

type PageAt = Pick<Scan, 'form' | 'partition' | 'prefix' | 'after' | 'limit' | 'begunAt'>

export interface Writing {
  readonly body?: string
  readonly isDelete?: boolean
  readonly condition?: SimWrite['condition']
  readonly expires?: Millis
  /** The value's sort position in range queries. */
  readonly place?: number
  readonly seen: KeyKnowledge
  readonly isExact?: boolean
  /** Whether another host creates the version. */
  readonly isElsewhere?: boolean
  readonly done?: (write: SimWritten, response: ClientMessage) => void
}

export class Sessions {
  /** The requests that have no response yet. */
  readonly open = new Set<SimRequest>()
  readonly outcomes = { ok: 0, refused: 0, unknown: 0, reads: 0, failedReads: 0, glances: 0 }
  readonly exact = new ExactHistories()
  private readonly otherHost: OtherHost
  /** The last operation on each exact key. */
  private readonly exactOperations = new Map<string, SimOperation>()
  private readonly memories = new Map<string, KeyKnowledge>()
  private readonly padding: string

  constructor(
    readonly world: World,
    readonly oracle: Oracle,
    private readonly checks: Checks,
    paddingBytes: number,
  ) {
    this.padding = '.'.repeat(paddingBytes)
    this.otherHost = new OtherHost(world.ring)
  }

  memoryOf(operation: SimOperation, key = operation.key): KeyKnowledge {
    return this.memories.get(placeOf(operation, key)) ?? nothingSeen
  }

  /** Returns the key in the bucket's current generation, which every new request uses. */
  present(key: string): string {
    return keyIn(this.world.generations.of(simBucket), key)
  }

  write(operation: SimOperation, named: string, writing: Writing): SimWritten {
    const { world, oracle } = this
    const key = this.present(named)
    const { w, dw, level, isStrict, timeoutMs, via } = operation
    const { seen, isDelete = false, expires = 0, isExact = false, isElsewhere = false } = writing
    const isFirst = writing.condition === 'absent' && !isExact
    const draft = { key, isDelete, isFirst, w, dw, level, isStrict, expires, at: world.now() }
    const write = oracle.begin(draft, seen)
    const { id, history, covered } = write
    const text = isDelete ? '' : `${id} ${writing.body ?? ''} ${this.padding}`
    const { place } = writing
    const own = place === undefined || isDelete ? text : placedValue(place, text)
    const value = isElsewhere ? this.otherHost.write(write, text, seen.context, world.wall()) : own
    const request = world.client.put(key, value, {
      conflicts: conflictsOf(key),
      change: isElsewhere ? 'merge' : isDelete ? 'delete' : 'value',
      w,
      dw,
      level,
      pw: isStrict ? w : 0,
      timeoutMs,
      via,
      expires,
      encoding: own === text ? 1 : 2,
      condition: writing.condition ?? 'none',
      exact: isExact,
      ...(seen.context && !isElsewhere && { context: this.viaToken(operation, key, seen.context) }),
    })
    this.open.add(request)
    request.onResponse = (response) => {
      this.noteOutcome(request, write, response)
      this.readSharedMemory(operation, key)
      if (response.type === 'put-answered') {
        // If the clock has no new event, the context does not cover the write itself.
        const isNew = JSON.stringify(response.context.clock) !== JSON.stringify(seen.context?.clock ?? [])
        const known = isNew ? { history, covered } : { history: seen.history, covered }
        this.memories.set(placeOf(operation, key), { context: response.context, ...known })
      }
      writing.done?.(write, response)
      // Some clients read the key back immediately, because an acknowledged write must be visible.
      if (write.fate === 'ok' && operation.index % 3 === 0) this.read(operation, key, () => {})
    }
    return write
  }

  private viaToken(operation: SimOperation, key: string, context: Context): Context {
    const complain = (text: string) => this.checks.fail('a forged context was taken', text)
    return throughToken(this.world.ring, key, context, operation.index, complain)
  }

  private noteOutcome(request: SimRequest, write: SimWritten, response: ClientMessage): void {
    this.open.delete(request)
    write.respondedAt = this.world.now()
    write.fate = fateOf(response)
    this.outcomes[write.fate]++
    if (write.fate === 'ok') this.checks.checkAcknowledged(write)
    this.checks.checkResponse(request, response)
  }

  /** Keeps a read open until its response arrives, which is checked and counted before `then` gets it. */
  trackRead(request: SimRequest, then: (response: ClientMessage) => void): void {
    this.open.add(request)
    request.onResponse = (response) => {
      this.open.delete(request)
      this.checks.checkResponse(request, response)
      this.outcomes[response.type === `${request.message.type}-answered` ? 'reads' : 'failedReads']++
      then(response)
    }
  }

  read(
    operation: SimOperation,
    named: string,
    then: (object: StoredObject | undefined, seen: KeyKnowledge) => void,
  ): void {
    const { world, checks } = this
    const { r, isStrict, timeoutMs, via } = operation
    const key = this.present(named)
    this.readSharedMemory(operation, key)
    const due = checks.mustSee(operation, key)
    const request = world.client.get(key, {
      r,
      pr: isStrict ? r : 0,
      timeoutMs,
      via,
      conflicts: conflictsOf(key),
    })
    this.trackRead(request, (response) => {
      if (response.type !== 'get-answered') return
      const { object } = response
      const found = foundOf(key, object)
      checks.checkRead(found, object, due, isStrict)
      const context = object && contextOf(object)
      const seen = { context, history: this.oracle.historyOf(found), covered: this.oracle.coveredBy(found) }
      this.memories.set(placeOf(operation, key), seen)
      then(object, seen)
    })
  }

  /** Reads an exact key through the decider of its partition. */
  readExact(
    operation: SimOperation,
    named: string,
    then: (seen: ExactSeen | undefined) => void = () => {},
  ): void {
    const { world, checks, exact } = this
    const { w, timeoutMs, via, client } = operation
    const key = this.present(named)
    this.exactOperations.set(key, operation)
    const request = world.client.get(key, { w, timeoutMs, via, conflicts: 'last-write-wins' })
    const read = exact.begin(key, { isRead: true })
    this.trackRead(request, (response) => {
      if (response.type !== 'get-answered') return then(undefined)
      const found = foundOf(key, response.object)
      checks.judge.checkFound(found, response.object)
      const [id = ''] = found.ids
      read.id = id
      exact.end(read, response, 'ok')
      const seen = { id, context: response.object && contextOf(response.object) }
      exact.noteSeen(client, key, seen)
      then(seen)
    })
  }

  /** The condition `unchanged` means unchanged since this client last read or wrote the key. */
  writeExact(
    operation: SimOperation,
    named: string,
    condition: 'none' | 'absent' | 'unchanged',
    isDelete = false,
  ): void {
    const { exact } = this
    const { client } = operation
    const key = this.present(named)
    this.exactOperations.set(key, operation)
    const seen = condition === 'unchanged' ? exact.seenBy(client, key) : undefined
    const expected = seen?.id ?? ''
    // After a clear, the client knows no version that the condition could refer to.
    if (condition === 'unchanged' && expected === '') return
    const ids = new Set(expected === '' ? [] : [expected])
    const request = exact.begin(key, { isDelete, condition, expected })
    const write = this.write(operation, named, {
      isDelete,
      condition,
      isExact: true,
      seen: { context: seen?.context, history: ids, covered: ids },
      done: ({ fate, id }, response) => {
        exact.end(request, response, fate === 'open' ? 'unknown' : fate)
        if (response.type === 'put-answered')
          exact.noteSeen(client, key, { id: isDelete ? '' : id, context: response.context })
        // Read after an indeterminate write, because all later reads must agree with the outcome that this
        // one observes.
        if (fate === 'unknown' && !exact.isFull(key)) this.readExact(operation, named)
      },
    })
    request.id = write.id
  }

  /**
   * Reads all exact keys at the end of the run. This reveals lost writes, and checks that each key has a
   * decider. The timeout is long, because a node may still be paused.
   */
  rereadExact(): void {
    for (const [key, operation] of this.exactOperations) {
      if (this.oracle.isCleared(key)) continue
      this.readExact({ ...operation, via: 0, timeoutMs: rereadMsMax }, key, (seen) => {
        if (seen === undefined)
          this.checks.fail('the cluster is not whole', `the exact key ${key} cannot be read`)
      })
    }
  }

  /**
   * Reads all pages of a partition, either with objects or with keys only. Every object that was stored when
   * the listing started must appear.
   */
  list(operation: SimOperation, partition: Partition, limit: number): void {
    const { world, checks, oracle } = this
    const prefix = internalKey(this.present(operation.key.slice(0, 2)))
    const due = new Map<string, readonly SimWritten[]>()
    for (const key of oracle.keys) {
      const internal = internalKey(key)
      const isHere = partitionOf(world.ring, hashOf(world.ring, internal)) === partition
      if (isHere && internal.startsWith(prefix)) due.set(key, checks.mustSee(operation, key))
    }
    const begunAt = world.now()
    const form = limit % 2 === 0 ? 'keys' : 'objects'
    this.page(operation, { form, partition, prefix, after: '', limit, begunAt }, due, new Set())
  }

  /** Reads one page. Each returned object is checked like a read of its key, and so is each missing key. */
  private page(
    operation: SimOperation,
    at: PageAt,
    due: Map<string, readonly SimWritten[]>,
    listed: Set<string>,
  ): void {
    const { world, checks } = this
    const { r, timeoutMs, via, isStrict, key: named } = operation
    const conflicts = conflictsOf(named)
    const request = world.client.scan({ ...at, conflicts, r }, timeoutMs, via)
    this.trackRead(request, (response) => {
      if (response.type !== 'scan-answered') return
      const { rows, keys, next } = response
      const bucket = at.prefix.slice(0, at.prefix.indexOf('\0') + 1)
      for (const key of keysIn(keys)) {
        const name = keyOf((bucket + key.toString('latin1')) as Key)
        if (listed.has(name)) checks.fail('a value stands twice', `${name} is listed twice`)
        listed.add(name)
        due.delete(name)
      }
      for (const { key, object } of rows) {
        const name = keyOf(key)
        checks.checkRead(foundOf(name, object), object, due.get(name) ?? [], isStrict)
        due.delete(name)
      }
      for (const [name, writes] of due) {
        if (next !== undefined && internalKey(name) > next) continue
        checks.checkRead(foundOf(name, undefined), undefined, writes, isStrict)
        due.delete(name)
      }
      if (next !== undefined) this.page(operation, { ...at, after: next }, due, listed)
    })
  }

  /** Reads the object buffers of r replicas in shared memory, as clients do before they send a message. */
  readSharedMemory(operation: SimOperation, key: string): void {
    const { world, checks } = this
    const { ring } = world
    const internal = internalKey(key)
    const sought = new KeyWords()
    const hash = hashOf(ring, internal)
    sought.pack(internal)
    sought.hash = hash
    // With w = n, the read adds none of this thread's own writes, which could hide a stale replica.
    world.shared.readValue(sought, world.replicaCount, operation.r, world.replicaCount)
    const found = world.shared.decode(sought, world.replicaCount, conflictsOf(key))
    if (found === undefined) return
    this.outcomes.glances++
    const { object } = found
    checks.checkSharedRead(foundOf(key, object), object, operation.r)
  }

  /** Reads the latest keys repeatedly, so that some reads go to nodes that have just restarted. */
  rereadLatestKeys(): void {
    const { world, oracle } = this
    const keys = [...oracle.keys].slice(-rereadsMax)
    const r = Math.max(1, world.replicaCount - 1)
    const operation = { ...rereadOperation, r }
    for (let round = 1; round <= rereadsMax; round++) {
      world.schedule(rereadEveryMs * round, () => {
        for (const key of keys) this.read({ ...operation, key }, key, () => {})
      })
    }
  }

  /**
   * Reads the latest successful writes while a node that has lost data catches up. With r = 1, no other
   * replica can hide its response. The intervals double, because the time to catch up varies widely.
   */
  nodeStarted({ verdict }: SimNode): void {
    if (verdict?.amnesia !== true) return
    const succeeded = [...this.oracle.writes.values()].filter(
      ({ fate, key }) => fate === 'ok' && !Oracle.isExact(key),
    )
    for (const { key } of succeeded.slice(-rereadsMax)) {
      for (let round = 0; round < rereadsMax; round++)
        this.world.schedule(2 ** (round - 1), () => this.read({ ...rereadOperation, key }, key, () => {}))
    }
  }

  /** Handles the death of the process. The outcome of all pending requests stays unknown. */
  processDied(): void {
    for (const request of this.open) if (request.forgotten) this.open.delete(request)
    for (const write of this.oracle.writes.values()) if (write.fate === 'open') write.fate = 'unknown'
    this.memories.clear()
  }
}
