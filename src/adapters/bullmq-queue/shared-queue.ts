// The state that all backends of one queue share within a thread.
//
// Invariant: a queue has one such object for as long as any of its backends is open.

import { Batches } from './add.js'
import { RateLimiter } from './limits.js'
import { JobQueue, type QueuePorts } from './queue.js'
import { Auditor, completeTransition } from './recovery.js'
import { Retention } from './retention.js'
import type { JobStore } from './store.js'
import type { Wire } from './wire.js'

export class SharedQueue {
  readonly batches: Batches
  readonly limiter: RateLimiter
  readonly retention = new Retention()
  readonly auditor = new Auditor()
  /** The open backends, with the client names that BullMQ gives to workers and listeners. */
  readonly users = new Map<object, string>()

  constructor(readonly queue: JobQueue) {
    this.batches = new Batches(queue)
    this.limiter = new RateLimiter(queue)
  }

  get names(): string[] {
    return [...this.users.values()].filter((name) => name !== '')
  }
}

export class SharedQueues {
  private readonly queues = new Map<string, SharedQueue>()
  private readonly ports: QueuePorts

  constructor(
    readonly store: JobStore,
    wire: Wire,
  ) {
    this.ports = { store, wire, sibling: (name) => this.find(name).queue, complete: completeTransition }
  }

  /** A queue without an open backend is not retained. */
  find(name: string): SharedQueue {
    return this.queues.get(name) ?? new SharedQueue(new JobQueue(name, this.ports))
  }

  join(name: string, user: object): void {
    const shared = this.find(name)
    this.queues.set(name, shared)
    shared.users.set(user, '')
  }

  /** Resolves when the events and notifications of all queues have been sent. */
  drain(): Promise<void> {
    return this.ports.wire.drain()
  }

  leave(name: string, user: object): void {
    const shared = this.queues.get(name)
    shared?.users.delete(user)
    if (shared?.users.size !== 0) return
    shared.queue.close()
    this.queues.delete(name)
  }
}
