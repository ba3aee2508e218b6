// Implements the `explain` option: which nodes should hold the key, which were asked, what each responded and
// when, which version won, and what the threads decided in the meantime. The request uses messages, and every
// thread records the messages for its key (core/protocol/explain.ts).

import { inspect } from 'node:util'
import { RingspunError } from '../../base/errors.js'
import { printable } from '../../base/printable.js'
import { sleep } from '../../base/retry.js'
import { randomBytes } from '../../base/system/entropy.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import { singleAddress, supervisorThread, threadName } from '../../core/protocol/address.js'
import type { Explained, Step, Version } from '../../core/protocol/explain.js'
import type { KeyWords } from '../../core/ring/key-words.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf } from '../../core/ring/ring.js'
import { describeDecision } from '../../runtime/shared/decisions.js'
import { now, threadClock, wall } from '../../runtime/threads/clock.js'
import type { KeyInput, KeyTypes } from '../api/api.js'
import type { RangeOptions } from '../api/listings.js'
import type { Exchange, Explanation } from '../api/reports.js'
import { copyKey } from '../arguments/call-arguments.js'
import { cacheBucket } from '../arguments/keys.js'
import { BucketKeys } from '../bucket/bucket-keys.js'
import type { Cache, CacheGetOptions, Loader } from '../cache/api/api.js'
import type { ClusterCore } from '../cluster/core.js'

/** If a node does not respond within this time, its records are omitted from the explanation. */
const responseMsMax: Millis = 250
/** How long to wait for late responses that the request did not need. */
const lateResponsesMsMax: Millis = 200

/** Explains a call for one key. `run` is called immediately, and must send nothing until `ready` resolves. */
export function explainCall<R extends object>(
  core: ClusterCore,
  bucket: string,
  operation: string,
  key: KeyInput,
  run: (ready: Promise<void>) => Promise<R>,
): Promise<R> {
  const subject = subjectOf(core, bucket, key)
  const trace = new Trace(core, bucket, operation, subject)
  if (operation === 'get') trace.remarks.push(inMemory(core, bucket, subject.words))
  return withExplanation(trace, () => run(trace.begin()))
}

/** Explains a transaction by its steps, and by the messages for its first key. */
export function explainTransaction<R extends object>(
  core: ClusterCore,
  bucket: string,
  key: KeyInput,
  run: (note: (step: string) => void) => Promise<R>,
): Promise<R> {
  const trace = new Trace(core, bucket, 'transaction', subjectOf(core, bucket, key))
  return withExplanation(trace, async () => {
    await trace.begin()
    const since = now()
    trace.remarks.push('the messages are those for the first key of the transaction')
    return run((step) => trace.remarks.push(`after ${rounded(now() - since)} ms, ${step}`))
  })
}

async function withExplanation<R extends object>(trace: Trace, run: () => Promise<R>): Promise<R> {
  try {
    const result = await run()
    return Object.assign(result, { explanation: await trace.explain('answered') })
  } catch (failure) {
    if (!(failure instanceof RingspunError)) throw failure
    const explanation = await trace.explain(`${failure.code}: ${failure.message}`)
    throw Object.assign(failure, { explanation })
  }
}

/** Explains how a page of a range is found. Its values are read as usual, mostly without messages. */
export function explainPage<R extends { readonly entries: readonly unknown[] }>(
  { name, prefix }: { readonly name: string; readonly prefix: string },
  core: ClusterCore,
  { explain: _explain, signal: _signal, ...asked }: RangeOptions<keyof KeyTypes>,
  run: () => Promise<R>,
): Promise<R> {
  const trace = new Trace(core, name, 'range', {
    text: inspect(asked, onOneLine),
    key: prefix as Key,
    hash: 0,
  })
  return withExplanation(trace, async () => {
    await trace.begin()
    const page = await run()
    trace.remarks.push(
      'the nodes supply candidate keys from their sorted lists, and a get confirms each one',
      `the page has ${page.entries.length} entries: deleted and changed ones are left out`,
    )
    return page
  })
}

/** Explains `getOrSet`. The explanation goes to a callback, because the result may be a primitive. */
export async function explainLoad<T>(
  cache: Cache<T>,
  core: ClusterCore,
  stored: KeyInput,
  key: KeyInput,
  load: Loader<T>,
  { explain, ...others }: CacheGetOptions,
): Promise<T> {
  const own = copyKey(key)
  const bucket = cacheBucket(cache.name)
  const subject = subjectOf(core, bucket, stored)
  const trace = new Trace(core, bucket, 'getOrSet', subject, `the cache ${cache.name}`)
  await trace.begin()
  const before = cache.peek(own)
  const none =
    'the cache had no value: it was not loaded yet, has expired, or was invalidated, deleted or evicted'
  const had = before && `the cache had a ${before.state} value, ${Math.round(before.ageMs)} ms old`
  let loading = before?.state === 'fresh' ? 'no loader ran' : 'the loader of another call produced the value'
  const timedLoader: Loader<T> = async (given) => {
    const since = now()
    loading = 'the loader of this call is still running'
    try {
      return await load(given)
    } finally {
      loading = `the loader of this call took ${rounded(now() - since)} ms`
    }
  }
  const report = async (outcome: string) => {
    trace.remarks.push(had ?? none, loading)
    explain?.(await trace.explain(outcome))
  }
  const value = await cache.getOrSet(own, timedLoader, others).catch(async (failure: unknown) => {
    await report(failure instanceof Error ? failure.message : String(failure))
    throw failure
  })
  await report('answered')
  return value
}

/** The key for which all threads record messages. */
interface Subject {
  /** The key in readable form. */
  readonly text: string
  /** The internal key or, for a range, the prefix of its bucket. */
  readonly key: Key
  readonly hash: number
}

function subjectOf(core: ClusterCore, bucket: string, key: KeyInput): Subject & { readonly words: KeyWords } {
  const keys = new BucketKeys(core, bucket)
  const text = keys.prepare(key)
  const { words } = keys
  const shown = Buffer.from(text, 'latin1').toString()
  return { text: shown, key: keys.internal(text), hash: words.hash, words }
}

const onOneLine = { breakLength: Number.POSITIVE_INFINITY }

class Trace {
  private readonly text: string
  private readonly wanted: { readonly recording: number; readonly key: Key; readonly hash: number }
  private readonly begunAt = now()
  private sentAt: Millis = 0
  private readonly decidedBefore: number
  /** Resolves when all threads are recording. */
  private readonly begun: Promise<{ readonly unresponsive: readonly NodeId[] }>
  readonly remarks: string[] = []

  constructor(
    private readonly core: ClusterCore,
    private readonly bucket: string,
    private readonly operation: string,
    subject: Subject,
    /** The name of the bucket or cache, for display. */
    private readonly shown = bucket,
  ) {
    this.text = subject.text
    this.wanted = { recording: randomBytes(4).readUInt32LE(0), key: subject.key, hash: subject.hash }
    this.decidedBefore = core.current.observed.decisions.last
    this.begun = this.recordUntil(this.begunAt + 3_600_000)
  }

  async begin(): Promise<void> {
    await this.begun
    this.sentAt ||= now()
  }

  /**
   * Tells this thread and all nodes to record until the given time, or to stop if it is 0. Returns their
   * records, and the nodes that did not respond.
   */
  private async recordUntil(until: Millis): Promise<{ steps: Step[]; unresponsive: NodeId[] }> {
    const { core, wanted } = this
    const nodes = core.current.observed.gateway().nodes.flatMap((view) => view?.node ?? [])
    const steps = [...core.current.observed.record({ ...wanted, until })]
    const unresponsive: NodeId[] = []
    const ask = async (node: NodeId) => {
      const message = { type: 'explain', ...wanted, until } as const
      const asked = core.current.requests.sendTo(
        singleAddress('host', node),
        message,
        responseMsMax,
        undefined,
      )
      await asked.then(
        (response) => steps.push(...(response as Explained).steps),
        () => unresponsive.push(node),
      )
    }
    await Promise.all(nodes.filter((node) => node !== supervisorThread).map(ask))
    return { steps, unresponsive }
  }

  async explain(outcome: string): Promise<Explanation> {
    const endedAt = now()
    const { unresponsive: unresponsiveAtFirst } = await this.begun
    // Give the responses that the request did not wait for time to arrive.
    await sleep(threadClock, Math.min(lateResponsesMsMax, 20 + endedAt - this.begunAt))
    const { steps, unresponsive } = await this.recordUntil(0)
    const { core, wanted, bucket, operation, text } = this
    const { ring, nodes } = core.current.observed.gateway()
    const { n, r, w, dw } = core.current.propertiesOf(bucket)
    const since = this.sentAt === 0 ? this.begunAt : this.sentAt
    const isRange = operation === 'range'
    const partition = ring === undefined ? 0 : partitionOf(ring, wanted.hash)
    const order = ring === undefined ? [] : isRange ? ring.nodes : preferenceList(ring, partition)
    const explanation = {
      operation,
      bucket: this.shown,
      key: text,
      outcome,
      ms: rounded(endedAt - since),
      quorum: isRange || operation === 'get' ? { n, r } : { n, w, dw },
      partition: isRange ? undefined : partition,
      nodes: order.map((node, place) => ({
        node,
        role: isRange ? rangeRole : place < n ? primaryRole : fallbackRole,
        state: nodes[node]?.state ?? 'away',
        isSilent: unresponsive.includes(node) || unresponsiveAtFirst.includes(node),
      })),
      remarks: this.remarks,
      exchanges: exchangesOf(steps, since),
      versions: versionsOf(steps),
      decisions: core.current.observed.decisions.after(this.decidedBefore).map(describeDecision),
    }
    return Object.defineProperty(explanation, 'toString', { value: () => formatExplanation(explanation) })
  }
}

function rounded(ms: Millis): Millis {
  return Math.round(ms * 100) / 100
}

/** Describes what an ordinary get would do, since most are served from shared memory without a message. */
function inMemory(core: ClusterCore, bucket: string, words: KeyWords): string {
  const { n, r, exact } = core.current.propertiesOf(bucket)
  if (exact === true)
    return 'the bucket is exact, so an ordinary get uses shared memory only while no write of its partition is open'
  if (core.current.shared === undefined)
    return 'an ordinary get asks a node, because this thread does not read shared memory'
  const found = core.current.shared.read(words, n, r)
  if (found !== undefined)
    return `an ordinary get reads this from the shared memory of ${r} nodes, without a message`
  return `an ordinary get also sends messages: fewer than ${r} up-to-date nodes have identical copies in memory`
}

const primaryRole = 'should hold the key'
const fallbackRole = 'is a fallback while a primary is down'
const rangeRole = 'lists the keys that it holds'

/** Pairs each message with its response. Both were recorded by their sender and by their receiver. */
function exchangesOf(steps: readonly Step[], since: Millis): Exchange[] {
  const exchanges = new Map<string, { -readonly [K in keyof Exchange]: Exchange[K] }>()
  const sorted = [...steps].sort((a, b) => a.at - b.at)
  for (const { at, by, from, to, exchange, isAnswer, text, versions } of sorted) {
    const [sender, recipient] = isAnswer ? [to, from] : [from, to]
    const known = exchanges.get(exchange) ?? {
      from: threadName(sender),
      to: threadName(recipient),
      message: '',
    }
    exchanges.set(exchange, known)
    const ms = rounded(at - since)
    if (isAnswer) {
      known.answer = text
      known[by === from ? 'answeredAt' : 'heardAt'] ??= ms
      if (versions.length > 0) known.versions = versions
    } else {
      known.message = text
      known[by === from ? 'sentAt' : 'arrivedAt'] ??= ms
    }
  }
  return [...exchanges.values()]
}

/** Returns all versions that were seen, starting with the winner. */
function versionsOf(steps: readonly Step[]): Explanation['versions'] {
  const found = new Map<string, Version & { readonly nodes: Set<string> }>()
  for (const { from, to, isAnswer, versions } of steps) {
    for (const version of versions) {
      const known = found.get(version.id) ?? { ...version, nodes: new Set() }
      found.set(version.id, known)
      known.nodes.add(threadName(isAnswer ? from : to))
    }
  }
  return [...found.values()]
    .sort((a, b) => b.writtenAt - a.writtenAt)
    .map((version) => ({ ...version, nodes: [...version.nodes].sort() }))
}

function formatExplanation({
  operation,
  bucket,
  key,
  outcome,
  ms,
  quorum,
  partition,
  nodes,
  remarks,
  exchanges,
  versions,
  decisions,
}: Explanation): string {
  const needs = Object.entries(quorum).map(([name, value]) => `${name}=${value}`)
  return [
    `${operation} ${partition === undefined ? key : JSON.stringify(key)} in ${bucket}: ${outcome}, after ${ms} ms (${needs.join(' ')})`,
    ...remarks,
    '',
    partition === undefined ? 'all partitions:' : `partition ${partition}, in the order of the ring:`,
    ...nodes.map(
      ({ node, role, state, isSilent }) =>
        `  node ${node} ${role}, and is ${state}${isSilent ? '; it did not respond, so its part of the trace is missing' : ''}`,
    ),
    '',
    exchanges.length === 0 ? 'no message was sent' : 'messages, in milliseconds since the request was sent:',
    ...exchanges.flatMap(lineOf),
    ...(versions.length === 0 ? [] : ['', 'versions that were seen, the latest first:']),
    ...versions.map(
      ({ nodes: holders, ...version }, index) =>
        `  ${new Date(version.writtenAt).toISOString()} ${stateOf(version)}, write ${version.id}, ${index === 0 ? 'the latest, ' : ''}on ${holders.join(', ')}`,
    ),
    ...(decisions.length === 0
      ? []
      : ['', 'decisions during the request:', ...decisions.map((line) => `  ${line}`)]),
  ]
    .map(printable)
    .join('\n')
}

function stateOf({ isDeleted, bytes, expiresAt }: Version): string {
  if (isDeleted) return 'deletion, so a get finds nothing'
  if (expiresAt === 0) return `${bytes} bytes`
  const at = new Date(expiresAt).toISOString()
  return expiresAt > wall()
    ? `${bytes} bytes, which expire at ${at}`
    : `expired at ${at}, so a get finds nothing`
}

/** The owning thread takes part in a request only as its client. */
function roleOf(thread: string): string {
  return thread === threadName(supervisorThread) ? 'the client' : thread
}

function lineOf({ message, sentAt, arrivedAt, answer, ...rest }: Exchange): string[] {
  const [from, to] = [roleOf(rest.from), roleOf(rest.to)]
  const { answeredAt, heardAt, versions = [] } = rest
  const at = sentAt ?? arrivedAt ?? 0
  const asked = `  ${at.toFixed(2).padStart(8)}  ${from} -> ${to}: ${message}`
  if (answer === undefined) return [asked, `            ${to} has not answered`]
  const took = arrivedAt === undefined || answeredAt === undefined ? undefined : answeredAt - arrivedAt
  const waited = / (os|disk)$/.test(answer) ? ', with the write to its disk' : ''
  const within = took === undefined ? '' : ` (${to} took ${took.toFixed(2)} ms${waited})`
  const found = versions.length === 0 ? '' : `, write ${versions.map(({ id }) => id).join(' and ')}`
  const back = (heardAt ?? answeredAt ?? 0).toFixed(2).padStart(8)
  return [asked, `  ${back}  ${to} answers: ${answer}${found}${within}`]
}
