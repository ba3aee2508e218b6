// Serves the requests that span a node's partitions, and so have no vnode: counts, ranges and pages of hints.

import { isAmong } from '../actors/vnode/state.js'
import type { Partition } from '../base/units.js'
import type { FetchKeyStats } from '../core/protocol/count.js'
import type { Envelope, Message } from '../core/protocol/envelope.js'
import type { FetchHintEntries, FetchHintPage } from '../core/protocol/hint.js'
import type { FetchEntries } from '../core/protocol/range.js'
import { preferenceList } from '../core/ring/preference.js'
import type { Ring } from '../core/ring/ring.js'
import { reportKeyStats } from './key-stats/key-stats.js'
import { PublishedStats } from './key-stats/published-stats.js'
import type { NodePorts } from './ports.js'
import type { Router } from './router.js'
import type { StorageEngine } from './storage-engine.js'
import type { NodeTurn } from './turn.js'
import type { Vnodes } from './vnodes.js'

export type NodeQuery = FetchKeyStats | FetchEntries | FetchHintPage | FetchHintEntries

export class NodeQueries {
  readonly published: PublishedStats

  constructor(
    private readonly ports: Pick<NodePorts, 'thread' | 'storage' | 'serving'>,
    private readonly router: Router,
    private readonly engine: StorageEngine,
    private readonly vnodes: Vnodes,
    private readonly turn: Pick<NodeTurn, 'lost'>,
  ) {
    const { serving, thread, storage } = ports
    this.published = new PublishedStats(serving.table.stats, thread, engine.keyStats, storage.shadowed)
  }

  receive(envelope: Envelope<NodeQuery>, ring: Ring | undefined): void {
    const { router, engine } = this
    const { message: wanted, deadline } = envelope
    const respond = (response: Message) => router.respond(envelope, response)
    if (ring === undefined) router.refuse(envelope, 'unavailable')
    else if (wanted.type === 'fetch-accounts') respond(this.count(wanted, ring))
    else if (wanted.type === 'fetch-hint-page') engine.hintPages.fetchPage(wanted, respond)
    else if (wanted.type === 'fetch-hint-entries') engine.hintPages.fetchEntries(wanted, respond)
    else if (this.turn.lost?.hasPrefixAnywhere(wanted.prefix)) router.refuse(envelope, 'data-lost')
    else engine.indexReader.fetch({ wanted, deadline, respond })
  }

  private count(wanted: FetchKeyStats, ring: Ring): Message {
    const isCountable = !this.ports.storage.shadowed.affects(wanted)
    const isServing = (partition: Partition) =>
      isCountable &&
      isAmong(preferenceList(ring, partition), wanted.n, this.ports.thread) &&
      this.vnodes.isServing(partition) &&
      !this.turn.lost?.hasPrefix(partition, wanted.prefix)
    const response = reportKeyStats(this.engine.keyStats, wanted, isServing)
    this.published.load(wanted.prefix)
    return response
  }
}
