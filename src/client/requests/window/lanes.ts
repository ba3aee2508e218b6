// Assigns each request its lane (lane.ts).
//
// Invariant: a request does not overtake a waiting request of its key, except that a get outside an exact
// bucket may overtake puts. Such a get promises nothing about writes that are still in flight.

import { NumberMap } from '../../../base/number-map.js'
import type { Key } from '../../../base/units.js'
import type { Message } from '../../../core/protocol/envelope.js'
import type { Get } from '../../../core/protocol/read.js'
import { isExact, needsRead, type Put } from '../../../core/protocol/write.js'
import { preferenceList } from '../../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../../core/ring/ring.js'
import { writtenBucket } from '../../catalog/write-gate.js'
import { Lane, type Place, type WaitingKey, type WholeCall } from './lane.js'

type Listing = Extract<Message, { readonly type: 'scan' | 'tally' | 'range' | 'try-range' }>
/** The requests that read or write a bucket. */
export type DataRequest = Get | Put | Listing

export function isDataRequest(message: Message): message is DataRequest {
  const { type } = message
  if (type === 'put' || type === 'get') return true
  return type === 'scan' || type === 'tally' || type === 'range' || type === 'try-range'
}

/** Smaller values count as empty, because the limit on requests already bounds them. */
const countedBytesMin = 1024

export function countedBytes(message: Message | WholeCall): number {
  return message.type === 'put' && message.value.length >= countedBytesMin ? message.value.length : 0
}

export function weightOf(message: Message | WholeCall): number {
  return message.type === 'call' ? message.weight : 1
}

/** Returns a key or a prefix that names the request's bucket. */
export function keyOf(message: DataRequest | WholeCall): Key {
  return 'key' in message ? message.key : (message.prefix as Key)
}

const listingKinds = { scan: 1, tally: 2, range: 3, 'try-range': 3 } as const

export class Lanes {
  private readonly byBucket = new Map<string, Map<number, Lane>>()
  private readonly waitingKeys = new NumberMap<WaitingKey>()

  constructor(private readonly ring: () => Ring | undefined) {}

  laneOf(message: DataRequest | WholeCall): Lane {
    if (message.type === 'call') return this.find(message.key, message.kind)
    if (message.type !== 'get' && message.type !== 'put')
      return this.find(message.prefix as Key, listingKinds[message.type])
    return this.keyToFollow(message)?.lane ?? this.find(message.key, this.kindOf(message))
  }

  private keyToFollow(message: Get | Put): WaitingKey | undefined {
    const key = this.waitingKeys.size === 0 ? undefined : this.waitingKeys.get(message.hash || 1)
    return key?.hasRead === false && message.type === 'get' && !isExact(message) ? undefined : key
  }

  /** Hashes what a request needs from which nodes. If two kinds collide, they merely share a lane. */
  private kindOf(message: Get | Put): number {
    const needs =
      message.type === 'get'
        ? (message.r << 15) | (message.pr << 10)
        : (message.w << 15) | (message.pw << 10) | (message.dw << 5) | writeKindOf(message)
    const ring = this.ring()
    if (ring === undefined) return needs
    const list = preferenceList(ring, partitionOf(ring, message.hash))
    let replicas = 0
    for (let slot = 0; slot < message.n; slot++) {
      const mixed = Math.imul(list[slot] ?? 0, 0x9e3779b1)
      replicas ^= Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b)
    }
    return (needs ^ replicas) & 0x3fff_ffff
  }

  private find(key: Key, kind: number): Lane {
    const bucket = writtenBucket(key)
    let lanes = this.byBucket.get(bucket)
    if (lanes === undefined) {
      lanes = new Map()
      this.byBucket.set(bucket, lanes)
    }
    let lane = lanes.get(kind)
    if (lane === undefined) {
      lane = new Lane()
      lanes.set(kind, lane)
    }
    return lane
  }

  /** Makes later requests of the key follow this one, until `stopWaiting`. */
  startWaiting(place: Place, goesFirst: boolean): void {
    const { message } = place.request
    const { waiting } = place.lane
    if (goesFirst) waiting.unshift(place)
    else waiting.push(place)
    if (message.type !== 'get' && message.type !== 'put') return
    const hash = message.hash || 1
    const key = this.keyToFollow(message) ?? { hash, lane: place.lane, count: 0, hasRead: false }
    if (key.count++ === 0) this.waitingKeys.set(hash, key)
    key.hasRead ||= message.type === 'get'
    place.key = key
  }

  stopWaiting(place: Place): void {
    const { key } = place
    place.lane.waiting.remove(place)
    if (key !== undefined && --key.count === 0 && this.waitingKeys.get(key.hash) === key)
      this.waitingKeys.delete(key.hash)
  }

  /** Discards the empty lanes, and returns the others. */
  prune(): Lane[] {
    const busy: Lane[] = []
    for (const [bucket, lanes] of this.byBucket) {
      for (const [kind, lane] of lanes) {
        if (lane.isEmpty) lanes.delete(kind)
        else busy.push(lane)
      }
      if (lanes.size === 0) this.byBucket.delete(bucket)
    }
    return busy
  }
}

/** Large values have their own lanes, so that small ones never wait for the limit on bytes. */
function writeKindOf(put: Put): number {
  return 1 | (needsRead(put) ? 2 : 0) | (countedBytes(put) > 0 ? 4 : 0) | (put.change === 'merge' ? 8 : 0)
}
