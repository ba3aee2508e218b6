// Checks that the client's gateway has read enough replicas at the moment when it responds to a get or asks a
// decider. Replicas usually agree, so the result of a read seldom reveals that its quorum was too small.

import type { Key, NodeId, RequestId } from '../../../base/units.js'
import { supervisorThread } from '../../../core/protocol/address.js'
import type { Envelope } from '../../../core/protocol/envelope.js'
import type { Get } from '../../../core/protocol/read.js'
import type { Put } from '../../../core/protocol/write.js'
import type { Fail } from '../check-name.js'
import { keyOf } from '../client.js'
import type { Observer } from '../observer.js'
import { OpenRequests, requestKey, responseKey } from '../open-requests.js'
import { primariesOf } from '../replicas.js'
import type { World } from '../world.js'

interface Read {
  readonly message: Get | Put
  /** The primaries for which a response about the key has arrived since the request started. */
  readonly responded: Set<NodeId>
}

export class ReadQuorumChecker implements Observer {
  private readonly reads = new Map<RequestId, Read>()
  private readonly fetches = new OpenRequests<Key>()

  constructor(
    private readonly world: World,
    private readonly fail: Fail,
  ) {}

  sent(envelope: Envelope): void {
    const { message, from, to, request } = envelope
    if (from.node !== supervisorThread) return
    if (message.type === 'fetch' || message.type === 'fetch-hint')
      this.fetches.set(requestKey(envelope), message.key)
    if (message.type !== 'get' && !(message.type === 'put' && message.exact)) return
    if (to.node === supervisorThread) this.reads.set(request, { message, responded: new Set() })
    else if (message.type === 'put' && to.kind === 'vnode') this.checkPriorRead(message)
  }

  arrived(envelope: Envelope): void {
    const { message, from, to, request } = envelope
    if (to.node !== supervisorThread) return
    if (to.kind === 'client') {
      const read = this.reads.get(request)
      this.reads.delete(request)
      if (read !== undefined && message.type === 'get-answered')
        this.checkQuorum(read.message, read.responded.size)
    } else if (message.type === 'fetched' || message.type === 'hint-fetched') {
      for (const read of this.readsOf(this.fetches.get(responseKey(envelope)))) {
        if (message.type === 'fetched') read.responded.add(from.node)
        else if (countsHints(read.message)) read.responded.add(message.owner)
      }
    }
  }

  primariesRead(key: Key, hash: number): void {
    for (const { responded } of this.readsOf(key))
      for (const node of primariesOf(this.world, hash)) responded.add(node)
  }

  private readsOf(key: Key | undefined): Read[] {
    return [...this.reads.values()].filter(({ message }) => message.key === key)
  }

  private checkPriorRead(put: Put): void {
    // Such a put only asks its recipient to become the decider.
    if (put.priorRead?.travelEnd === 0) return
    this.checkQuorum(put, Math.max(0, ...this.readsOf(put.key).map(({ responded }) => responded.size)))
  }

  private checkQuorum(message: Get | Put, responses: number): void {
    const { key, n, r = n, w } = message
    const quorum = w === undefined ? r : n - w + 1
    if (responses < quorum)
      this.fail(
        'a quorum is too small',
        `${keyOf(key)}: ${responses} replicas were read, instead of ${quorum}`,
      )
  }
}

function countsHints(message: Get | Put): boolean {
  return message.type === 'get' && message.w === undefined && message.pr < message.r
}
