// What does a put cost without threads? Three nodes and a gateway, with real dispatchers, mailboxes, object
// buffers and trees, take their turns in this one thread. There are no wake-ups, promises or disk: the store
// accepts all batches and keeps nothing. The difference from the `turn` benchmark is the cost of threads,
// promises and the disk.

import { crc32 } from 'node:zlib'
import { Writer } from '../../dist/base/bytes.js'
import { seededRandom } from '../../dist/base/random.js'
import { ListMemory } from '../../dist/core/indexing/list-memory.js'
import { createListMemory } from '../../dist/core/indexing/list-view.js'
import { singleAddress } from '../../dist/core/protocol/address.js'
import { decodeEnvelope, encodeEnvelope } from '../../dist/core/protocol/codec.js'
import { createRing, hashOf } from '../../dist/core/ring/ring.js'
import { ClientDispatcher } from '../../dist/runtime/client-dispatcher.js'
import { Trees } from '../../dist/runtime/commit/trees.js'
import { DerivedRows } from '../../dist/runtime/derived/derived-rows.js'
import { ShadowedValues } from '../../dist/runtime/key-stats/shadowed-values.js'
import { NodeDispatcher } from '../../dist/runtime/node-dispatcher.js'
import { createGenerations, Generations } from '../../dist/runtime/shared/generations.js'
import { createMailbox } from '../../dist/runtime/shared/mailbox.js'
import { MailboxReader } from '../../dist/runtime/shared/mailbox-reader.js'
import { MailboxWriter } from '../../dist/runtime/shared/mailbox-writer.js'
import { createServingTable, ServingEntries, ServingTable } from '../../dist/runtime/shared/serving-table.js'
import { createObjectBuffer } from '../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../dist/storage/buffer/object-buffer.js'
import { table } from '../tools.mjs'

const keys = 100_000
const partitions = 256
const nodes = [1, 2, 3]
const threads = [0, ...nodes]
const names = Array.from({ length: keys }, (_, i) => `b\0user${String((i * 7919) % keys).padStart(8, '0')}`)
const value = Buffer.alloc(100, 'x')
const MiB = 1024 * 1024

export async function run({ seconds }) {
  const results = []
  for (const level of ['memory', 'disk']) {
    for (const inFlight of [16, 64, 256]) {
      const world = makeWorld(level)
      await world.load(inFlight, Math.max(1, seconds / 3))
      results.push({ what: `put, level ${level}, dw 0`, inFlight, ...(await world.load(inFlight, seconds)) })
    }
  }
  table(
    results.map(({ what, inFlight, microseconds }) => ({
      what,
      'in flight': String(inFlight),
      'µs per put': microseconds,
    })),
  )
  return results
}

function makeWorld(level) {
  const ring = createRing({ epoch: 1, partitions, copies: 3, nodes, hash: 'halfsip', seed: [1, 2] })
  const serving = new ServingTable(createServingTable(partitions), partitions)
  serving.setEpoch(1)
  const ways = threads.map((from) => threads.map((to) => (from === to ? undefined : makeWay())))
  const scratch = new Writer(64 * 1024)
  let answered = 0
  const post = (from) => (envelope) => {
    scratch.reset()
    encodeEnvelope(scratch, envelope)
    ways[from][envelope.to.node].writer.push(1, 1, scratch.bytes, 0, scratch.length)
    return 'sent'
  }
  const hosts = threads.map((thread) => makeHost(thread, serving, post(thread), () => answered++))
  for (const [thread, host] of hosts.entries()) tell(host, thread, ring)
  const turn = (thread) => {
    for (const other of threads) {
      const reader = ways[other][thread]?.reader
      if (reader === undefined || reader.isEmpty()) continue
      reader.drain(1024, MiB, 1, 1, (bytes, start, end) =>
        hosts[thread].receive(decodeEnvelope(bytes, start, end)),
      )
    }
    hosts[thread].step()
    for (const other of threads) ways[thread][other]?.writer.publish()
  }
  let asked = 0
  const round = (inFlight) => {
    while (asked - answered < inFlight) {
      hosts[0].receive(putOf(names[asked % keys], ring, ++asked, level))
    }
    // One turn for each hop: to the coordinators, to the other replicas, back to the coordinators, and back
    // to the gateway.
    for (const thread of [0, ...nodes, ...nodes, 0]) turn(thread)
  }
  const load = async (inFlight, seconds) => {
    const before = answered
    const begun = process.cpuUsage()
    const end = performance.now() + seconds * 1000
    while (performance.now() < end) {
      for (let puts = 0; puts < 2048; puts += inFlight) round(inFlight)
      // Let the store's callbacks run.
      await new Promise((resolve) => setImmediate(resolve))
    }
    const { user, system } = process.cpuUsage(begun)
    return { microseconds: (user + system) / (answered - before) }
  }
  return { load }
}

/** Returns the microseconds of an idle node's turn, for bench/profile/limits.mjs. */
export function emptyTurn(rateOf) {
  const ring = createRing({ epoch: 1, partitions, copies: 3, nodes, hash: 'halfsip', seed: [1, 2] })
  const serving = new ServingTable(createServingTable(partitions), partitions)
  serving.setEpoch(1)
  const host = makeHost(
    1,
    serving,
    () => 'sent',
    () => {},
  )
  tell(host, 1, ring)
  return 1e6 / rateOf(() => host.step())
}

function makeWay() {
  const memory = createMailbox(MiB)
  return { writer: new MailboxWriter(memory, 64 * MiB), reader: new MailboxReader(memory, 64 * MiB) }
}

function makeHost(thread, serving, post, outside) {
  const isNode = thread !== 0
  const ports = {
    thread,
    now: () => performance.now(),
    wall: () => Date.now(),
    random: seededRandom(thread),
    post,
    outside,
    wake: () => {},
    fatal: (error) => {
      throw error
    },
    viewReceived: () => {},
    antiEntropyEveryMs: 0,
    transitMsMax: 60_000,
    reapAfterMs: 0,
    incarnationInfo: { incarnation: thread + 10, stampFloor: 0, catchUp: undefined, volatile: [] },
    news: () => {},
    keepers: serving,
    logShifts: { shiftOrigin: Number.POSITIVE_INFINITY, isRecovering: () => false },
    latestStamp: () => 0,
    publishStamp: () => {},
    generations: new Generations(createGenerations()),
    peers: () => [],
    serving: isNode ? new ServingEntries(serving, thread, 1) : undefined,
    storage: isNode ? makeStorage() : undefined,
  }
  return isNode ? new NodeDispatcher(ports) : new ClientDispatcher(ports, { supervisor: true })
}

function makeStorage() {
  const memory = new ObjectBuffer(createObjectBuffer(256 * MiB))
  memory.hasAllRows = true
  const store = {
    commit: (_writes, _level, done) => setImmediate(done, undefined),
    read: (rows, done) =>
      setImmediate(
        done,
        undefined,
        Array.from(rows, () => undefined),
      ),
    walk: (_after, _before, _limit, done) => setImmediate(done, undefined, []),
    deleteRange: (_from, _to, done) => setImmediate(done, undefined),
    close: (done) => setImmediate(done, undefined),
  }
  return {
    memory,
    store,
    highWater: { note() {} },
    trees: new Trees(partitions),
    derived: new DerivedRows(memory, partitions),
    shadowed: new ShadowedValues(),
    lists: new ListMemory(createListMemory(0)),
    sequence: 0,
  }
}

function tell(host, thread, ring) {
  const self = singleAddress('host', thread)
  const views = nodes.map((node) => ({ node, generation: 1, state: 'up', sequence: 0 }))
  for (const message of [
    { type: 'ring-changed', ring },
    { type: 'nodes-changed', version: 1, nodes: views },
  ]) {
    host.receive({ to: self, from: self, request: 0, deadline: 0, message })
  }
}

function putOf(key, ring, request, level) {
  const hash = hashOf(ring, key)
  const message = {
    type: 'put',
    key,
    hash,
    change: 'value',
    value,
    encoding: 0,
    checksum: crc32(value, hash),
    context: undefined,
    coordinator: 0,
    expires: 0,
    keepExpiry: false,
    condition: 'none',
    returnPrevious: false,
    conflicts: 'last-write-wins',
    n: 3,
    w: 2,
    dw: 0,
    level,
    pw: 0,
    fallbackFor: 0,
  }
  const [to, from] = [singleAddress('gateway', 0), singleAddress('client', 0)]
  return { to, from, request, deadline: performance.now() + 5_000, message }
}
