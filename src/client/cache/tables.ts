// What the caches of one thread use of the cluster: shared tables, and the loads of this thread that are under way.

import type { RingspunError } from '../../base/errors.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { ClientRelay } from '../../runtime/relay/client-relay.js'
import type { RelayedLeases } from '../../runtime/relay/relayed-tables.js'
import { CacheOptionsTable } from '../../runtime/shared/cache-options.js'
import type { Counters } from '../../runtime/shared/counters.js'
import { Invalidations } from '../../runtime/shared/invalidations.js'
import type { StatusTable } from '../../runtime/shared/status-table.js'
import { cacheWall } from '../../runtime/threads/clock.js'
import { type Lease, Leases } from '../../runtime/threads/leases.js'
import type { SharedState } from '../../runtime/threads/shared-state.js'

export interface OpenLoad {
  /** Ends the load with this error. */
  cancel(reason: RingspunError): void
}

export class CacheTables {
  /** Without the cluster's memory they answer later. */
  readonly leases: Leases | RelayedLeases
  readonly invalidations: Invalidations
  readonly counters: Counters
  readonly thread: NodeId
  readonly loads = new Set<OpenLoad>()
  readonly options: CacheOptionsTable
  /** Leases of keys on which updates have met, and until when they take turns from the start (bucket/update.ts). */
  readonly contested = new Map<string, Millis>()
  /** The tier of each cache that has one in this thread. Closed with the caches. */
  readonly tiers = new Map<string, { close(): Promise<void> }>()
  private readonly relay: ClientRelay | undefined
  /** The tables that `forHandle` has returned, until they are released. They all share this set. */
  private readonly ofHandles = new Set<CacheTables>()
  private areNodesEnding = false

  constructor(
    shared: Pick<SharedState, 'leases' | 'invalidations' | 'cacheOptions'>,
    status: StatusTable,
    thread: NodeId,
    life: number,
    relay?: ClientRelay,
  ) {
    this.relay = relay
    const isAlive = (other: NodeId, itsLife: number) => status.isAlive(other, itsLife)
    this.leases = relay?.leases ?? new Leases(shared.leases, thread, life, isAlive)
    this.invalidations = relay?.invalidations ?? new Invalidations(shared.invalidations)
    this.options = relay?.cacheOptions ?? new CacheOptionsTable(shared.cacheOptions)
    this.counters = status.counters
    this.thread = thread
    // Entries on disk have numbers of earlier processes, which counted more slowly than this.
    this.invalidations.startAbove(cacheWall() * 1_000)
  }

  /**
   * The nodes end, and others will follow them. These do not know the leases, so a `delete` or `set` there cannot forbid that a load of
   * this thread is stored: none is.
   */
  nodesEnd(): void {
    this.areNodesEnding = true
  }

  /** `beginStoring` of the lease. Call `Entries.write` at once when it is true. */
  async beginStoring(lease: Lease, msMax: Millis): Promise<boolean> {
    return (await this.leases.beginStoring(lease, msMax)) && !this.areNodesEnding
  }

  /** The caches of this thread use other tables from now on. Loads that are under way go on, and wait for no other load. */
  retire(): void {
    this.leases.close()
    for (const { tiers } of [this, ...this.ofHandles]) for (const tier of tiers.values()) void tier.close()
  }

  /** The same tables for one of several handles of this thread, with loads and tiers of its own. */
  forHandle(): CacheTables {
    const own: CacheTables = Object.create(this, { loads: { value: new Set() }, tiers: { value: new Map() } })
    this.ofHandles.add(own)
    return own
  }

  /**
   * True where the tables are copies of those of another process. They have every change from before a request when its answer
   * arrives, or after `sync`.
   */
  get areCopies(): boolean {
    return this.relay !== undefined
  }

  /** Resolves when all processes know what this thread has invalidated. Undefined: they know it already. */
  sync(): Promise<void> | undefined {
    return this.relay?.sync()
  }

  /** Cancels the loads of these tables with this error. Resolves when their tiers have written everything. */
  async release(reason: RingspunError): Promise<void> {
    this.ofHandles.delete(this)
    for (const load of [...this.loads]) load.cancel(reason)
    await Promise.all(Array.from(this.tiers.values(), (tier) => tier.close()))
  }

  /** Like `release`, and also ends every wait of this thread for a lease. */
  close(reason: RingspunError): Promise<void> {
    const released = this.release(reason)
    this.leases.close()
    return released
  }
}
