// Checks what each replica contributes to a read, in a message or through shared memory. A quorum read merges
// several replicas, so its result usually hides a single wrong one.

import type { Key, NodeId } from '../../../base/units.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import { hashOf, partitionOf } from '../../../core/ring/ring.js'
import { markOf } from '../../../runtime/shared/serving-table.js'
import type { Fail } from '../check-name.js'
import { internalKey } from '../client.js'
import { describe } from '../judge.js'
import type { Nemesis } from '../nemesis.js'
import type { Observer } from '../observer.js'
import { OpenRequests, requestKey, responseKey } from '../open-requests.js'
import type { Found, SimWritten } from '../oracle.js'
import { primariesOf } from '../replicas.js'
import type { World } from '../world.js'
import { describeLocation, type Inspector, type Location, type Versions, versionsIn } from './inspector.js'

/** A successful write, and a primary that had it when the client received the response. */
interface Acknowledged {
  readonly write: SimWritten
  readonly location: Location
  readonly versions: Versions
  /** The number of primaries that had it. */
  readonly holders: number
}

export class ReplicaReadChecker implements Observer {
  /** The last write of each key at each node. */
  private readonly acknowledged = new Map<string, Acknowledged>()
  private readonly fetches = new OpenRequests<Acknowledged>()

  constructor(
    private readonly world: World,
    private readonly nemesis: Nemesis,
    private readonly inspector: Inspector,
    private readonly fail: Fail,
  ) {}

  /** Records the primaries that have a write that has just succeeded. */
  noteWrite(write: SimWritten): void {
    if (!this.nemesis.ringIsFixed) return
    const holders = this.replicasOf(internalKey(write.key)).filter(({ held }) => held.ids.includes(write.id))
    for (const { location, held } of holders) {
      const versions = { ...held, ids: [write.id] }
      this.acknowledged.set(replicaKey(location.node, location.key), {
        write,
        location,
        versions,
        holders: holders.length,
      })
    }
  }

  sent(envelope: Envelope): void {
    const { message, from, to } = envelope
    if (message.type === 'fetch' && from.kind === 'gateway') {
      const due = this.acknowledged.get(replicaKey(to.node, message.key))
      if (due !== undefined) this.fetches.set(requestKey(envelope), due)
    } else if (message.type === 'fetched') {
      const due = this.fetches.take(responseKey(envelope))
      if (due === undefined) return
      if (!message.complete) return this.checkNotServed(due)
      const found = versionsIn(due.location.key, due.location.hash, message.object)
      if (this.omits(found, due)) this.report(due.location, found, due.versions)
    }
  }

  /** A node must not offer a replica for reads from shared memory while that replica is missing a write. */
  private checkNotServed(due: Acknowledged): void {
    const { serving, ring, nodes } = this.world
    const { node, hash } = due.location
    const mark = markOf(nodes.get(node)?.startCount ?? 0, ring.epoch)
    if (!serving.isServed(node, partitionOf(ring, hash), mark)) return
    const held = this.inspector.read(due.location, 'memory')
    if (held !== undefined && this.omits(held, due)) this.report(due.location, held, due.versions)
  }

  primariesRead(key: Key, hash: number, objects: readonly (Uint8Array | undefined)[]): void {
    for (const { location, held, slot } of this.replicasOf(key)) {
      const found = versionsIn(key, hash, objects[slot])
      if (describe(found) !== describe(held)) this.report(location, found, held)
    }
  }

  /** A read from shared memory must return an object that r complete replicas have. */
  checkSharedRead(found: Found, r: number): void {
    const key = internalKey(found.key)
    const { length } = this.replicasOf(key).filter(({ location, held }) => {
      const due = this.acknowledged.get(replicaKey(location.node, key))
      return describe(held) === describe(found) && (due === undefined || !this.omits(held, due))
    })
    if (length >= r) return
    const text = `${found.key}: ${length} complete replicas have ${describe(found)}, instead of ${r}`
    this.fail('a quorum is too small', text)
  }

  /** Returns the replicas on the primaries that are up. */
  private replicasOf(key: Key): { slot: number; location: Location; held: Versions }[] {
    const hash = hashOf(this.world.ring, key)
    return primariesOf(this.world, hash).flatMap((node, slot) => {
      const location = { node, owner: node, key, hash }
      const held = this.inspector.read(location, 'memory')
      return held === undefined ? [] : { slot, location, held }
    })
  }

  /**
   * Whether a replica that claims to be complete is missing a write that it must have. A wiped node waits for
   * all its peers, so it gets back any write that one of them has. After a crash, it may give up on a peer.
   */
  private omits(found: Versions, { write, versions, holders }: Acknowledged): boolean {
    const { ringIsFixed, counts, damages } = this.nemesis
    if (!ringIsFixed || counts.has('rot')) return false
    const losses = damages.filter(({ at }) => at >= write.respondedAt)
    if (losses.length >= holders || losses.some(({ kind }) => kind !== 'wipe')) return false
    return this.inspector.missingFrom(found, versions).length > 0
  }

  private report(location: Location, found: Found, expected: Found): void {
    const text = `${describeLocation(location)}: found ${describe(found)}, expected ${describe(expected)}`
    this.fail('a replica is misreported', text)
  }
}

function replicaKey(node: NodeId, key: Key): string {
  return `${node} ${key}`
}
