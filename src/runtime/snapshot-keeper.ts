// Keeps the snapshots of other processes alive while they are not attached, above all during a change of
// holder. The snapshot table dies with its holder, so the next one cannot know which snapshots are open. It
// has only a list of clients, and opens a *bridge*: a snapshot of all buckets. A reader that returns looks
// for a key's image under its own ID first, and then under those of the bridges that it has missed.
//
// Invariant: while a reader is on the stored list, every transaction finds either its snapshots or its last
// bridge. The list therefore changes before the table does.

import type { Millis, NodeId } from '../base/units.js'
import { supervisorThread } from '../core/protocol/address.js'
import { entriesOf, type OpenSnapshot, type Resumption, scopes } from '../transactions/activity.js'
import type { SnapshotTable } from './shared/snapshot-table.js'

export interface ListedReader {
  readonly token: string
  readonly pid: number
  /** The bridges since the reader was last attached, oldest first. */
  readonly bridges: readonly string[]
}

export interface KeeperPorts {
  now(): Millis
  newId(): string
  isRunning(pid: number): boolean
  /** Replaces the list, or at least deletes it. Returns false if the next holder would find the old one. */
  store(readers: readonly ListedReader[]): boolean
}

/** A process in another container may look dead, so every reader gets this long to return. */
const absentMsMin: Millis = 5_000
const absentMsMax: Millis = 60_000
const bridgesMax = 16

export class SnapshotKeeper {
  private readonly attached = new Map<NodeId, ListedReader>()
  /** The readers that may return, each with the time since which it is awaited. */
  private readonly absent = new Map<ListedReader, Millis>()
  private readonly bridges = new Set<string>()
  private isStored = true

  /** `listed` is the list of the previous holder. No transaction may have run yet. */
  constructor(
    private readonly table: SnapshotTable,
    private readonly ports: KeeperPorts,
    listed: readonly ListedReader[],
  ) {
    if (listed.length === 0) return
    this.bridge(listed)
    this.store()
  }

  private bridge(readers: readonly ListedReader[]): void {
    const id = this.ports.newId()
    if (!this.openBridge(id)) return
    this.bridges.add(id)
    for (const reader of readers.filter(({ bridges }) => bridges.length < bridgesMax))
      this.absent.set({ ...reader, bridges: [...reader.bridges, id] }, this.ports.now())
  }

  private openBridge(id: string): boolean {
    return this.table.add(supervisorThread, { id, scope: scopes.bridge })
  }

  /** Stores the list, and then closes the bridges that no reader needs. */
  private store(): void {
    const absent = [...this.absent.keys()]
    this.isStored = this.ports.store([...this.attached.values(), ...absent])
    if (!this.isStored) return
    for (const id of this.bridges) {
      if (absent.some(({ bridges }) => bridges.includes(id))) continue
      this.bridges.delete(id)
      this.table.remove(supervisorThread, { id, scope: scopes.bridge })
    }
  }

  /** Lists a thread that has attached, and registers the snapshots that it can continue. */
  resume(thread: NodeId, pid: number, request: Resumption): Resumption {
    const known = [...this.absent.keys()].find(({ token }) => token === request.token)
    const snapshots = request.snapshots.map((snapshot) => this.continued(thread, snapshot, known?.bridges))
    // The old token must not match again, or a reader that missed this response would skip its bridges.
    const token = this.ports.newId()
    if (known !== undefined) this.absent.delete(known)
    this.attached.set(thread, { token, pid, bridges: [] })
    this.isStored = false
    this.expire()
    return { token, snapshots }
  }

  private continued(
    thread: NodeId,
    { scope, ids }: OpenSnapshot,
    bridges: readonly string[] | undefined,
  ): OpenSnapshot {
    if (bridges === undefined || ids.length === 0) return { scope, ids: [] }
    const snapshot = { scope, ids: [...ids, ...bridges] }
    const added = entriesOf(snapshot).filter((entry) => this.table.add(thread, entry))
    if (added.length === snapshot.ids.length) return snapshot
    for (const entry of added) this.table.remove(thread, entry)
    return { scope, ids: [] }
  }

  /** Ends the snapshots of a fenced thread. `mayReturn` is true if the holder has ended the attachment. */
  detach(thread: NodeId, mayReturn: boolean): void {
    const reader = this.attached.get(thread)
    if (reader !== undefined) {
      this.attached.delete(thread)
      if (mayReturn && this.table.hasAnyOf(thread)) this.bridge([reader])
      this.store()
    }
    this.table.removeAllOf(thread)
  }

  /** Gives up on the readers that have died or are overdue. Returns whether the stored list is up to date. */
  expire(): boolean {
    const { ports } = this
    for (const [reader, since] of this.absent) {
      if (ports.now() - since < (ports.isRunning(reader.pid) ? absentMsMax : absentMsMin)) continue
      this.absent.delete(reader)
      this.isStored = false
    }
    if (!this.isStored) this.store()
    return this.isStored
  }
}
