// Checks that a departing replica no longer responds on its own once its successor has taken over. Nodes with
// the new ring ask only the successor, so the old replica must not count toward any quorum.

import type { Key, NodeId } from '../../../base/units.js'
import type { Address } from '../../../core/protocol/address.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import { preferenceAfter, preferenceList } from '../../../core/ring/preference.js'
import type { Fail } from '../check-name.js'
import { keyOf } from '../client.js'
import type { Nemesis } from '../nemesis.js'
import type { Observer } from '../observer.js'
import { addressKey, requestKey, responseKey } from '../open-requests.js'
import type { World } from '../world.js'

interface Handoff {
  readonly successor: NodeId
  /** The keys of the requests that were sent to the source since, and that it has not relayed. */
  readonly unrelayed: Map<string, Key>
}

export class RelayChecker implements Observer {
  /** The handoffs by their source vnode, until that drops the partition or restarts the transfer. */
  private readonly handoffs = new Map<string, Handoff>()

  constructor(
    private readonly world: World,
    private readonly nemesis: Nemesis,
    private readonly fail: Fail,
  ) {}

  sent(envelope: Envelope): void {
    const { counts } = this.nemesis
    // After any other fault, the source may consider its successor dead, and rightly serve again.
    if (counts.size !== 1 || !counts.has('ring') || !this.nemesis.isOnlyLate) return
    const { message, from, to } = envelope
    if (message.type === 'taken-over') this.noteHandoff(from, to.node)
    else if (message.type === 'forwarding-started') this.handoffs.delete(addressKey(from))
    // A sync, whose `fetch` has no n, compares the source's own objects and belongs to no quorum.
    else if ((message.type === 'fetch' && message.n > 0) || message.type === 'replicate')
      this.noteRequest(envelope, message.key)
    else if (message.type === 'fetched' || message.type === 'replicated') this.checkResponse(envelope)
  }

  arrived({ message, to }: Envelope): void {
    if (message.type === 'drop-partition') this.handoffs.delete(addressKey(to))
  }

  private noteHandoff(source: Address, successor: NodeId): void {
    const { ring, replicaCount } = this.world
    const isNew = !preferenceList(ring, source.partition).slice(0, replicaCount).includes(successor)
    if (isNew && this.isDeparting(source))
      this.handoffs.set(addressKey(source), { successor, unrelayed: new Map() })
  }

  private isDeparting({ node, partition }: Address): boolean {
    return !preferenceAfter(this.world.ring, partition).slice(0, this.world.replicaCount).includes(node)
  }

  private noteRequest(envelope: Envelope, key: Key): void {
    const { from, to, request } = envelope
    const own = this.handoffs.get(addressKey(from))?.unrelayed
    for (const [id, each] of own ?? []) if (each === key) own?.delete(id)
    const handoff = this.handoffs.get(addressKey(to))
    const isFromSuccessor = from.kind === 'vnode' && from.node === handoff?.successor
    if (request !== 0 && !isFromSuccessor) handoff?.unrelayed.set(requestKey(envelope), key)
  }

  private checkResponse(envelope: Envelope): void {
    const { from } = envelope
    const key = this.handoffs.get(addressKey(from))?.unrelayed.get(responseKey(envelope))
    if (key !== undefined && this.isDeparting(from))
      this.fail('a replica is misreported', `${keyOf(key)}: node ${from.node} responds without its successor`)
  }
}
