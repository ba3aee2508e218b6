// The client workloads of a run: registers, carts and counters that are read, merged and written; deletes
// whose values must not be resurrected; a hot key; last-write-wins values; conditional writes; expiring
// values; batches; and listings.
//
// To add a workload, add its name to `styles` and its number of keys to `keysOf` in plan.ts, and add its
// function to `acts` here. The function must read and write through `Sessions`, which checks every response,
// and draw all choices from its own `random`. Keys that start with `l.` are last-write-wins, and all others
// keep siblings.

import { type Random, randomBelow, seededRandom } from '../../base/random.js'
import type { NodeId } from '../../base/units.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import type { ApplicationWorkload } from './application.js'
import type { Counting } from './counting.js'
import { doomedMs, isMostlyRead, type SimOperation, type Style } from './plan.js'
import type { Ranging } from './ranging.js'
import { nothingSeen, type Sessions } from './sessions.js'

type Act = (sessions: Sessions, operation: SimOperation, random: Random) => void

const acts: Readonly<Record<Exclude<Style, 'application' | 'counting' | 'ranging'>, Act>> = {
  register,
  cart,
  counter,
  bait,
  hot: register,
  latest,
  conditional,
  expiry,
  batch,
  listing,
  exact,
  merging,
  doomed,
}

export function perform(
  sessions: Sessions,
  operation: SimOperation,
  seed: number,
  applying: ApplicationWorkload | undefined,
  counting: Counting,
  ranging: Ranging,
): void {
  const random = seededRandom(seed, 50_000 + operation.seed)
  if (operation.style === 'application') applying?.act(sessions, operation, random)
  else if (operation.style === 'counting') counting.act(operation, random)
  else if (operation.style === 'ranging') ranging.act(operation, random)
  else acts[operation.style](sessions, operation, random)
}

/** Reads, or writes either with the context of the client's last read or without a context. */
function register(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { key } = operation
  const what = random()
  if (what < 0.4) return sessions.read(operation, key, () => {})
  const seen = random() < 0.75 ? sessions.memoryOf(operation) : nothingSeen
  sessions.write(operation, key, { seen })
}

/** Adds an item to the merge of all values. No acknowledged item may ever be lost (Dynamo 4.4). */
function cart(sessions: Sessions, operation: SimOperation): void {
  sessions.read(operation, operation.key, (object, seen) => {
    const items = new Set<string>()
    for (const words of wordsOf(sessions, object))
      for (const item of words[1]?.split(',') ?? []) items.add(item)
    items.delete('')
    items.add(`i${operation.index}`)
    sessions.write(operation, operation.key, { body: [...items].join(','), seen })
  })
}

/**
 * A counter represented as a map. Each operation has its own entry, a merge takes the maximum of each entry,
 * and the value is the sum.
 */
function counter(sessions: Sessions, operation: SimOperation): void {
  sessions.read(operation, operation.key, (object, seen) => {
    const counts = countsOf(wordsOf(sessions, object))
    // The entry is per operation rather than per client, because one client can run two operations at once.
    counts.set(`o${operation.index}`, 1)
    const body = [...counts].map(([name, count]) => `${name}:${count}`).join(',')
    sessions.write(operation, operation.key, { body, seen })
  })
}

function countsOf(values: readonly (readonly string[])[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const words of values) {
    for (const each of words[1]?.split(',') ?? []) {
      const [name, count] = each.split(':')
      if (name && count) counts.set(name, Math.max(counts.get(name) ?? 0, Number(count)))
    }
  }
  return counts
}

/**
 * Writes a value and usually deletes it again, and later operations may rewrite the key. A deleted value must
 * not be resurrected.
 */
function bait(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { key } = operation
  if (random() < 0.3) return sessions.read(operation, key, () => {})
  sessions.write(operation, key, {
    seen: random() < 0.5 ? sessions.memoryOf(operation) : nothingSeen,
    done: (write) => {
      if (write.fate !== 'ok' || random() < 0.3) return
      sessions.write(operation, key, { isDelete: true, seen: sessions.memoryOf(operation) })
    },
  })
}

/** Writes a key once and then deletes it for good, so that its tombstone is reaped. */
function doomed(sessions: Sessions, operation: SimOperation): void {
  const { key } = operation
  const remove = () => sessions.write(operation, key, { isDelete: true, seen: sessions.memoryOf(operation) })
  sessions.write(operation, key, { seen: nothingSeen, done: () => sessions.world.schedule(doomedMs, remove) })
}

function latest(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { key } = operation
  const what = random()
  if (what < 0.35) return sessions.read(operation, key, () => {})
  const seen = random() < 0.4 ? sessions.memoryOf(operation) : nothingSeen
  sessions.write(operation, key, { isDelete: what > 0.9, seen })
}

/** With a sloppy quorum, two `absent` puts may both succeed. A refused put must still have no effect. */
function conditional(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { key } = operation
  const what = random()
  if (what < 0.2) return sessions.read(operation, key, () => {})
  if (what < 0.35) return race(sessions, operation)
  const seen = sessions.memoryOf(operation)
  if (what < 0.5) sessions.write(operation, key, { condition: 'absent', seen: nothingSeen })
  else if (what < 0.8) sessions.write(operation, key, { condition: 'present', seen })
  else sessions.write(operation, key, { isDelete: true, seen })
}

const rounds = 16
const roundMs = 60

/** Three clients create the same key concurrently through different gateways, whose rings may differ. */
function race(sessions: Sessions, operation: SimOperation, round = 0): void {
  const { world } = sessions
  const key = `s.race${operation.index}-${round}`
  const nodes = [0, ...world.ring.nodes]
  for (let racer = 0; racer < 3; racer++) {
    const via = nodes[(operation.via + round + racer) % nodes.length] as NodeId
    sessions.write({ ...operation, via }, key, { condition: 'absent', seen: nothingSeen })
  }
  if (round < rounds) world.schedule(roundMs, () => race(sessions, operation, round + 1))
}

function expiry(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { key } = operation
  if (random() < 0.4) return sessions.read(operation, key, () => {})
  const expires = random() < 0.8 ? Math.floor(sessions.world.wall()) + 50 + randomBelow(random, 20_000) : 0
  sessions.write(operation, key, { expires, seen: sessions.memoryOf(operation) })
}

/**
 * Reads or writes many keys at once, with one request each, as putMany and getMany do. Together, the keys
 * exceed a node's memory.
 */
function batch(sessions: Sessions, operation: SimOperation, random: Random): void {
  const isRead = random() < 0.4
  const first = randomBelow(random, wideKeys)
  for (let i = 0; i < 12; i++) {
    const key = `s.wide${(first + i) % wideKeys}`
    if (isRead) sessions.read(operation, key, () => {})
    else sessions.write(operation, key, { seen: sessions.memoryOf(operation, key) })
  }
}

/** Two hosts write the same key: this host, and another whose versions arrive as complete objects. */
function merging(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { key } = operation
  const what = random()
  if (what < 0.35) return sessions.read(operation, key, () => {})
  const seen = random() < 0.7 ? sessions.memoryOf(operation) : nothingSeen
  sessions.write(operation, key, { isDelete: what > 0.9, isElsewhere: random() < 0.6, seen })
}

/** Lists all pages of a partition while it is changing. */
function listing(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { ring } = sessions.world
  sessions.list(operation, randomBelow(random, ring.partitions), 1 + randomBelow(random, 20))
}

/** Reads an exact key, or writes it either unconditionally or conditionally on what the client has seen. */
function exact(sessions: Sessions, operation: SimOperation, random: Random): void {
  const { key, client } = operation
  if (sessions.exact.isFull(key)) return
  const what = random()
  if (isMostlyRead(key) && what < 0.8) return sessions.readExact(operation, key)
  const changes = () => sessions.writeExact(operation, key, 'unchanged', random() < 0.15)
  const hasSeen = (sessions.exact.seenBy(client, key)?.id ?? '') !== ''
  if (what < 0.15) sessions.readExact(operation, key)
  else if (what < 0.45) sessions.readExact(operation, key, (seen) => seen?.id && changes())
  else if (what < 0.6) sessions.writeExact(operation, key, 'none', what < 0.48)
  else if (what < 0.8 && hasSeen) changes()
  else sessions.writeExact(operation, key, 'absent')
}

/** The number of keys that batches use. */
const wideKeys = 300

/** Returns the live values, each split into words. */
function wordsOf(sessions: Sessions, object: StoredObject | undefined): string[][] {
  if (object === undefined) return []
  return liveSiblings(object, sessions.world.wall()).map(({ value }) =>
    Buffer.from(value).toString().split(' '),
  )
}
