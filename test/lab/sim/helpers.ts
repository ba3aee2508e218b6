// Helpers for scenarios in the simulator. They send requests and wait for the response, read each replica
// directly (without a quorum), and read the disks. The tests decide which results are correct.

import { inspect } from 'node:util'
import { expect } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import {
  type Address,
  singleAddress,
  supervisorThread,
  vnodeAddress,
} from '../../../dist/core/protocol/address.js'
import type { ClientMessage, Envelope, Message } from '../../../dist/core/protocol/envelope.js'
import type { Fetched, FetchFailed, GetResponse } from '../../../dist/core/protocol/read.js'
import type { PutFailed, PutResponse } from '../../../dist/core/protocol/write.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { preferenceList } from '../../../dist/core/ring/preference.js'
import { hashOf, packAndHash, partitionOf } from '../../../dist/core/ring/ring.js'
import { merge } from '../../../dist/core/versions/merge.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { decodeObject } from '../../../dist/core/versions/object-codec.js'
import {
  internalKey,
  type SimRead,
  type SimRequest,
  type SimWrite,
  textsOf,
} from '../../../dist/lab/sim/client.js'
import type { NetworkOptions } from '../../../dist/lab/sim/network.js'
import type { SimNode } from '../../../dist/lab/sim/node.js'
import { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import { absent } from '../../../dist/storage/buffer/reader.js'
import { redoBounds } from '../../../dist/storage/redo-log/redo-record.js'
import { objectRow } from '../../../dist/storage/row-keys.js'

export { takeDown } from '../../../dist/lab/paper/lessons/quorums.js'

/** Starts a world with small object buffers, because scenarios create hundreds of worlds. */
export function startWorld(options: WorldOptions): World {
  return new World({ memoryBytes: 1024 * 1024, ...options }).start()
}

/** Starts a world in which every put has a coordinator, even one that would normally be a direct put. */
export function startLedWorld(options: WorldOptions): World {
  return startWorld({
    ...options,
    rarely: (branch) => branch === 'put-coordinated' || options.rarely?.(branch) === true,
  })
}

/** Waits for the response. A request that never gets one fails the test. */
export function answerOf(world: World, request: SimRequest): ClientMessage {
  const answered = world.runUntil(() => request.response !== undefined, 120_000)
  if (!answered) expect.fail(`request ${request.id} of seed ${world.seed} was never answered`)
  return request.response as ClientMessage
}

export function put(
  world: World,
  key: string,
  value: string | Uint8Array,
  options: SimWrite = {},
): PutResponse | PutFailed {
  return answerOf(world, world.client.put(key, value, options)) as PutResponse | PutFailed
}

export function mustPut(
  world: World,
  key: string,
  value: string | Uint8Array,
  options: SimWrite = {},
): PutResponse {
  const response = put(world, key, value, options)
  if (response.type !== 'put-answered') expect.fail(`put ${key} in seed ${world.seed}: ${inspect(response)}`)
  return response as PutResponse
}

export function get(world: World, key: string, options: SimRead = {}): ClientMessage {
  return answerOf(world, world.client.get(key, options))
}

export function mustGet(world: World, key: string, options: SimRead = {}): GetResponse {
  const response = get(world, key, options)
  if (response.type !== 'get-answered') expect.fail(`get ${key} in seed ${world.seed}: ${inspect(response)}`)
  return response as GetResponse
}

/** The values of a key as a quorum reads them. */
export function values(world: World, key: string, options: SimRead = {}): string[] {
  return textsOf(mustGet(world, key, options).object)
}

/**
 * Reads r replicas from shared memory. Returns undefined if the read needs messages. `isLoaded` marks the
 * read as part of a group.
 */
export function glance(
  world: World,
  key: string,
  { n = world.replicaCount, r = 2, conflicts = 'siblings' }: SimRead = {},
  isLoaded = false,
): string[] | undefined {
  const sought = new KeyWords()
  packAndHash(world.ring, sought, internalKey(key))
  const { hash } = sought
  const found = world.shared.read(sought, n, r, isLoaded)
  if (found === undefined) return undefined
  if (found === absent) return []
  // Copy the bytes, because the next read overwrites the shared buffer.
  return textsOf(merge(undefined, decodeObject(Buffer.from(world.shared.copy.value), hash), conflicts))
}

/** The preference list of the key: primaries first. */
export function preference(world: World, key: string): readonly NodeId[] {
  return preferenceList(world.ring, partitionOfKey(world, key))
}

export function partitionOfKey(world: World, key: string): number {
  return partitionOf(world.ring, hashOf(world.ring, internalKey(key)))
}

let probes = 1_000_000

/** Sends a message to a vnode as a client would, and waits for the response. */
export function askVnode(world: World, node: NodeId, key: string, message: Message): Message {
  return ask(world, vnodeAddress(node, partitionOfKey(world, key)), message)
}

export function ask(world: World, to: Address, message: Message): Message {
  const request = ++probes
  let response: Message | undefined
  const { client } = world
  const forward = client.respond
  client.respond = (envelope: Envelope) => {
    if (envelope.request === request) response = envelope.message
    else forward.call(client, envelope)
  }
  client.sendTo({
    to,
    from: singleAddress('client', supervisorThread),
    request,
    deadline: world.now() + 60_000,
    message,
  })
  const answered = world.runUntil(() => response !== undefined, 60_000)
  client.respond = forward
  if (!answered) expect.fail(`node ${to.node} did not answer ${message.type}`)
  return response as unknown as Message
}

/** Returns the response of a single replica for a key. */
export function fetchFrom(world: World, node: NodeId, key: string, n = 0): Fetched | FetchFailed {
  const internal = internalKey(key)
  const question = { type: 'fetch', key: internal, hash: hashOf(world.ring, internal), n } as const
  return askVnode(world, node, key, question) as Fetched | FetchFailed
}

/** The copy of a key at one replica. */
export function copyAt(world: World, node: NodeId, key: string): StoredObject | undefined {
  const response = fetchFrom(world, node, key)
  if (response.type !== 'fetched') throw new Error(`node ${node} could not read ${key}`)
  if (response.object === undefined) return undefined
  return decodeObject(response.object, hashOf(world.ring, internalKey(key)))
}

/** The values at each of the first n nodes of the key's preference list. */
export function valuesAtEach(world: World, key: string, n = world.replicaCount): string[][] {
  return preference(world, key)
    .slice(0, n)
    .map((node) => textsOf(copyAt(world, node, key)))
}

export function nodeOf(world: World, node: NodeId): SimNode {
  return world.nodes.get(node) as SimNode
}

/** Waits until all objects of live nodes are in rows of their stores, and their logs are empty. */
export function untilFlushed(world: World): void {
  const isFlushed = ({ dispatcher: host, disk, storage }: SimNode) => {
    if (host === undefined || storage === undefined) return true
    const { memory } = storage
    return memory.unflushedObjects === 0 && disk.rowsWithin(redoBounds.after, redoBounds.before).length === 0
  }
  expect(world.runUntil(() => [...world.nodes.values()].every(isFlushed), 60_000)).toBe(true)
  // The last rows are fsynced within a second.
  world.pass(2_000)
}

/** The object under a key on a node's disk, without its memory. */
export function diskAt(world: World, node: NodeId, key: string): StoredObject | undefined {
  const internal = internalKey(key)
  const row = objectRow(partitionOfKey(world, key), internal)
  let found: Uint8Array | Error | undefined
  let done = false
  nodeOf(world, node).disk.read([row], (_error, values) => {
    found = values[0]
    done = true
  })
  world.runUntil(() => done)
  return found instanceof Uint8Array ? decodeObject(found, hashOf(world.ring, internal)) : undefined
}

/** Expects that no node has the key, in memory or on disk. */
export function expectNoTrace(world: World, key: string): void {
  for (const { node, dispatcher: host } of world.nodes.values()) {
    if (host !== undefined) {
      expect(fetchFrom(world, node, key), `node ${node}`).toMatchObject({
        type: 'fetched',
        object: undefined,
      })
    }
    expect(diskAt(world, node, key), `disk of node ${node}`).toBeUndefined()
  }
}

/**
 * Stops the threads of these nodes. They stay down until `world.start()`, and keep their memory and disks.
 */
export function sendAway(world: World, nodes: readonly NodeId[]): void {
  for (const number of nodes) stopAsAway(world, number)
  world.pass(5)
}

/** Like `sendAway`, but lets no time pass, so a scheduled event can call it. */
export function stopAsAway(world: World, number: NodeId): void {
  const node = nodeOf(world, number)
  const exited = node.exitNotice('away', { failure: false })
  node.die()
  world.notifySupervisor(exited)
}

/** Returns how many hints each running node stores for each other node, keyed by `keeper->owner`. */
export function hintsOf(world: World): Record<string, number> {
  const kept: Record<string, number> = {}
  for (const { node, dispatcher: host } of world.nodes.values()) {
    for (const { owner, count } of host?.actors.hints ?? []) if (count > 0) kept[`${node}->${owner}`] = count
  }
  return kept
}

/**
 * Returns whether the node is up, stores no hints, and is not scanning for hints of an earlier incarnation.
 * Paused owners are always listed, even with no hints.
 */
export function hasNoHints({ dispatcher: host }: SimNode): boolean {
  return host?.actors.hints.every(({ count, paused }) => count === 0 && paused) === true
}

/** Waits until no node has hints. */
export function drainHints(world: World): void {
  const done = world.runUntil(() => [...world.nodes.values()].every(hasNoHints), 60_000)
  expect(done, `hints that are left: ${JSON.stringify(hintsOf(world))}`).toBe(true)
}

/** Switches faults of the network on or off while the world runs. */
export function setNetwork(world: World, options: Partial<NetworkOptions>): void {
  world.network.options = { ...world.network.options, ...options }
}

/** Makes a link lose all messages, in both directions. */
export function separate(world: World, a: NodeId, b: NodeId): void {
  world.network.cutLink(a, b)
  world.network.cutLink(b, a)
}

/** Returns a key for which this node is the first primary. */
export function keyLedBy(world: World, node: NodeId, prefix = 'key'): string {
  for (let i = 0; i < 10_000; i++) {
    const key = `${prefix}-${i}`
    if (preference(world, key)[0] === node) return key
  }
  throw new Error('no such key')
}

/** Runs the world until every node is complete and all objects are flushed. */
export function settle(world: World, ms = 3_000): void {
  world.runUntil(() => world.whole, 60_000)
  world.pass(ms)
}
