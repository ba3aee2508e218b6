// A simulated world with the product's catalog, in which a test changes the properties of one bucket.

import { WaitingTimeline } from '../../../build/simulation/hosts/waiting-timeline.js'
import { SimCatalog } from '../../../build/simulation/ring-changes/catalog.js'
import type { BucketProperties } from '../../../dist/client/api/api.js'
import { type SimRequest, simBucket } from '../../../dist/lab/sim/client.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import { startWorld } from './helpers.js'

export class Retuning extends SimCatalog {
  constructor(options: WorldOptions, properties: Partial<BucketProperties>) {
    const timeline = new WaitingTimeline(() => new Promise(setImmediate))
    super(startWorld({ antiEntropyEveryMs: 200, ...options, timeline }), timeline)
    this.buckets.set(simBucket, properties)
  }

  get properties(): BucketProperties {
    return this.buckets.get(simBucket)
  }

  set(given: Partial<BucketProperties>): void {
    this.setBucket(simBucket, given)
  }

  async until(what: string, isDone: () => boolean): Promise<void> {
    for (const end = this.world.now() + 300_000; !isDone(); await this.timeline.pass(2))
      if (this.world.now() > end) throw new Error(`it never happened that ${what}`)
  }

  async response(request: SimRequest) {
    await this.until('a request got its response', () => request.response !== undefined)
    return request.response as NonNullable<SimRequest['response']>
  }
}
