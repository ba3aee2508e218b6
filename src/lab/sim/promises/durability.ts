// Checks each acknowledgement against the memory and disks of the nodes at the moment when it is sent, so
// that no crash is needed to expose a false one. It also checks that a node keeps what it has acknowledged,
// before another replica can repair a loss.

import type { Key, NodeId } from '../../../base/units.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { Level } from '../../../core/protocol/write.js'
import { hashOf } from '../../../core/ring/ring.js'
import type { Fail } from '../check-name.js'
import { internalKey } from '../client.js'
import type { DataLoss, Nemesis } from '../nemesis.js'
import type { SimNode } from '../node.js'
import type { Observer } from '../observer.js'
import { OpenRequests, requestKey, responseKey } from '../open-requests.js'
import type { SimWritten } from '../oracle.js'
import { primariesOf } from '../replicas.js'
import type { World } from '../world.js'
import { describeLocation, type Inspector, type Location, type Versions, versionsIn } from './inspector.js'

interface Copy {
  readonly location: Location
  readonly versions: Versions
  /** The number of data losses that preceded the copy. */
  readonly losses: number
}

interface PromisedCopy extends Copy {
  readonly level: Level
}

export class DurabilityChecker implements Observer {
  /** One request can send several copies to a node, such as hints for two owners. */
  private readonly requested = new OpenRequests<Copy[]>()
  /** The contents of each location at its last acknowledgement, by key and then by location and level. */
  private readonly promises = new Map<Key, Map<string, PromisedCopy>>()
  /** The keys whose hints were sent since the last `checkHints`. */
  private readonly delivered = new Set<Key>()

  constructor(
    private readonly world: World,
    private readonly nemesis: Nemesis,
    private readonly inspector: Inspector,
    private readonly fail: Fail,
  ) {}

  /** A node overwrites a row that it cannot read, and thereby loses the siblings in it. */
  private get isSuspended(): boolean {
    return this.nemesis.counts.has('rot')
  }

  sent(envelope: Envelope): void {
    const { message, from, to, request } = envelope
    // No actor waits for the response to a request without an ID.
    if (request === 0 || this.isSuspended) return
    if (message.type === 'replicated') this.checkAcknowledgement(envelope, message.level)
    if (message.type !== 'replicate' && message.type !== 'store-hint') return
    const { key, hash, object } = message
    const location = { node: to.node, owner: 'owner' in message ? message.owner : to.node, key, hash }
    const copy = { location, versions: versionsIn(key, hash, object), losses: this.nemesis.damages.length }
    const id = requestKey(envelope)
    this.requested.set(id, [copy, ...(this.requested.get(id) ?? [])])
    if (from.kind !== 'hinted-handoff') return
    this.checkKey(key, from.node)
    this.delivered.add(key)
  }

  started({ node }: SimNode): void {
    for (const key of this.promises.keys()) this.checkKey(key, node)
  }

  /** Checks that the hints that were sent since the last call are still stored, or have arrived. */
  checkHints(): void {
    for (const key of this.delivered) this.checkKey(key)
    this.delivered.clear()
  }

  private checkAcknowledgement(envelope: Envelope, level: Level): void {
    const { inspector, nemesis, world } = this
    const copies = this.requested.get(responseKey(envelope)) ?? []
    const [last] = copies
    if (last === undefined || last.losses < nemesis.damages.length) return
    const stored = copies.find(({ location, versions }) => {
      const isAt = (each: Location) => inspector.missingAt(each, level, versions).length === 0
      if (isAt(location)) return true
      // A node that has handed its partition over relays the acknowledgement of its successor.
      return (
        !nemesis.ringIsFixed &&
        [...world.nodes.keys()].some((node) => isAt({ ...location, node, owner: node }))
      )
    })
    if (stored !== undefined) return this.record(stored.location, level)
    const text = `${describeLocation(last.location)}: ${last.versions.ids.join(' ')} is not at level ${level}`
    this.fail('an acknowledgement is premature', text)
  }

  /** Checks that w nodes have a write whose client has just been told of its success, dw of them durably. */
  checkWrite(write: SimWritten): void {
    if (this.isSuspended || this.nemesis.damages.some(({ at }) => at >= write.at)) return
    this.checkQuorum(write, 'memory', write.w)
    if (write.dw > 0) this.checkQuorum(write, write.level, write.dw)
  }

  private checkQuorum(write: SimWritten, level: Level, quorum: number): void {
    const { world, nemesis, inspector } = this
    const key = internalKey(write.key)
    const hash = hashOf(world.ring, key)
    const expected = { key: write.key, ids: [write.id], isDead: false, stamp: Number.POSITIVE_INFINITY }
    const nodes = [...world.nodes.keys()]
    const owners = nemesis.ringIsFixed ? primariesOf(world, hash) : nodes
    const holders = new Set<NodeId>()
    const inspect = (node: NodeId, owner: NodeId) => {
      if (holders.size >= quorum || holders.has(node)) return
      const location = { node, owner, key, hash }
      const found = inspector.read(location, level)
      if (inspector.missingFrom(found, expected).length > 0) return
      holders.add(node)
      this.record(location, level, found)
    }
    for (const owner of owners) inspect(owner, owner)
    if (!write.isStrict) for (const node of nodes) for (const owner of owners) inspect(node, owner)
    if (holders.size >= quorum) return
    const text = `${write.key}: ${holders.size} nodes have ${write.id} at level ${level}, instead of ${quorum}`
    this.fail('a quorum is too small', text)
  }

  private record(location: Location, level: Level, versions = this.inspector.read(location, level)): void {
    if (versions === undefined || !this.nemesis.ringIsFixed) return
    const promises = this.promises.get(location.key) ?? new Map<string, PromisedCopy>()
    const id = `${location.node} ${location.owner} ${level}`
    const earlier = promises.get(id)
    if (earlier !== undefined && this.inspector.missingFrom(versions, earlier.versions).length > 0)
      this.checkKept(earlier)
    promises.set(id, { location, level, versions, losses: this.nemesis.damages.length })
    this.promises.set(location.key, promises)
  }

  private checkKey(key: Key, node?: NodeId): void {
    for (const promise of this.promises.get(key)?.values() ?? [])
      if (node === undefined || promise.location.node === node) this.checkKept(promise)
  }

  /** A durable copy must also be the one that the node serves, which shows that recovery has restored it. */
  private checkKept({ location, level, versions, losses }: PromisedCopy): void {
    const { ringIsFixed, damages } = this.nemesis
    if (this.isSuspended || !ringIsFixed || damages.slice(losses).some((loss) => destroys(loss, level)))
      return
    for (const each of new Set<Level>(['memory', level])) {
      const missing = this.inspector.missingAt(location, each, versions)
      if (missing.length === 0) continue
      const text = `${describeLocation(location)}: ${missing.join(' ')} is no longer at level ${each}`
      return this.fail('an acknowledged copy is lost', text)
    }
  }
}

function destroys({ kind }: DataLoss, level: Level): boolean {
  return kind === 'wipe' || level === 'memory' || (kind === 'power' && level === 'os')
}
