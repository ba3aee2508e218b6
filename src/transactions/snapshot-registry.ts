// The registry of open snapshots, and the life cycle of one entry in it (see snapshots.ts).
//
// Invariant: a reader joins a registration only before its first write is sent. The snapshot therefore
// includes everything that was committed before the reader's call.

import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import type { ExactKeys } from './exact-keys.js'
import { KeyedMutex } from './keyed-mutex.js'
import { decodeRegistry, encodeRegistry, type Registry, registryKey } from './snapshot-keys.js'

const leaseMs: Millis = 60_000
const renewEveryMs: Millis = 15_000
/** A reader that makes no progress for this long loses its snapshot, in case it has been abandoned. */
const idleMsMax: Millis = 600_000
/**
 * Transactions save images for every open snapshot. A registration therefore waits until the thread's
 * previous one is closed or has reached this age, and collects more readers in the meantime.
 */
const spacingMs: Millis = 100

export class SnapshotRegistry {
  readonly keys: ExactKeys
  private readonly changes = new KeyedMutex()

  constructor(keys: ExactKeys) {
    this.keys = keys
  }

  async read(deadline: Millis): Promise<Registry> {
    return decodeRegistry(await this.keys.read(registryKey, deadline))
  }

  /** Edits the registry atomically, and drops the snapshots whose readers have stopped renewing them. */
  change(deadline: Millis, edit: (registry: Registry) => void): Promise<void> {
    const { keys } = this
    return keys.retry(deadline, async () => {
      const turn = this.changes.join([registryKey])
      try {
        await turn.ready
        for (;;) {
          const object = await keys.read(registryKey, deadline)
          const registry = decodeRegistry(object)
          const before = encodeRegistry(registry)
          for (const [id, until] of registry) if (until < keys.ports.wall()) registry.delete(id)
          edit(registry)
          const bytes = encodeRegistry(registry)
          if (bytes.equals(before)) return
          if (await keys.replace(registryKey, object, { encoding: 0, bytes, expires: 0 }, deadline)) return
          keys.checkTime(deadline, 'the timeout passed while a snapshot was being registered')
        }
      } finally {
        turn.leave()
      }
    })
  }
}

/** One entry of the registry. It is renewed until its last reader has left. */
export class Registration {
  readonly id: string
  /** When `stored` gives up. */
  readonly deadline: Millis
  readonly stored: Promise<void>
  private readonly registry: SnapshotRegistry
  private readers = 0
  /** When the registration stopped admitting readers. */
  private sealedAt: Millis | undefined
  private usedAt: Millis
  private isClosed = false
  private stopTimer = () => {}
  private wakeNext = () => {}

  constructor(registry: SnapshotRegistry, deadline: Millis, previous: Registration | undefined) {
    const { ports } = registry.keys
    this.registry = registry
    this.deadline = deadline
    this.id = ports.newId()
    this.usedAt = ports.now()
    this.stored = this.store(previous)
    this.renewLater()
  }

  /** Whether a reader with this deadline can still join. */
  admits(deadline: Millis): boolean {
    return this.sealedAt === undefined && deadline >= this.deadline
  }

  private async store(previous: Registration | undefined): Promise<void> {
    const { ports } = this.registry.keys
    const add = (registry: Registry) => {
      const limit = limits.snapshotsMax
      if (!registry.has(this.id) && registry.size >= limit) {
        const reason = `ranges, listings and backups hold ${limit} open snapshots, which is the limit`
        throw new RingspunError('overloaded', reason, { limit })
      }
      this.sealedAt ??= ports.now()
      registry.set(this.id, ports.wall() + leaseMs)
    }
    try {
      await previous?.closedOrOld((this.deadline - ports.now()) / 2)
      await this.registry.change(this.deadline, add)
    } finally {
      this.sealedAt ??= ports.now()
    }
  }

  private closedOrOld(waitMsMax: Millis): Promise<void> | undefined {
    const { ports } = this.registry.keys
    if (this.isClosed || this.sealedAt === undefined) return undefined
    const waitMs = Math.min(waitMsMax, this.sealedAt + spacingMs - ports.now())
    return new Promise((resolve) => {
      const cancel = ports.after(waitMs, resolve)
      this.wakeNext = () => {
        cancel()
        resolve()
      }
    })
  }

  join(): void {
    this.readers++
  }

  keepAlive(): void {
    this.usedAt = this.registry.keys.ports.now()
  }

  /** Returns false if the entry was dropped, because it was not renewed in time. */
  async isRegistered(deadline: Millis): Promise<boolean> {
    const { registry } = this
    return (await registry.keys.retry(deadline, () => registry.read(deadline))).has(this.id)
  }

  private renewLater(): void {
    const { ports } = this.registry.keys
    this.stopTimer = ports.after(renewEveryMs, () => {
      if (ports.now() - this.usedAt > idleMsMax) return void this.close(renewEveryMs)
      this.renewLater()
      const renew = (registry: Registry) => {
        if (registry.has(this.id)) registry.set(this.id, ports.wall() + leaseMs)
      }
      this.registry.change(ports.now() + renewEveryMs, renew).catch(() => {})
    })
  }

  /** Never rejects: an entry that cannot be removed expires. */
  async leave(timeoutMs: Millis): Promise<void> {
    if (--this.readers === 0) await this.close(Math.min(timeoutMs, renewEveryMs))
  }

  private async close(timeoutMs: Millis): Promise<void> {
    this.isClosed = true
    this.stopTimer()
    this.wakeNext()
    const deadline = this.registry.keys.ports.now() + timeoutMs
    await this.registry.change(deadline, (registry) => registry.delete(this.id)).catch(() => {})
  }
}
