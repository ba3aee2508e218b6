// A delete without a context in a bucket with siblings. It deletes the siblings that a read returns, so it
// reads only once it reaches the head of the key's queue. A value that another writer adds in the meantime
// survives.

import { ClientPut, type Put } from '../../core/protocol/write.js'
import { contextOf } from '../../core/versions/read.js'
import { now } from '../../runtime/threads/clock.js'
import type { KeyInput, RequestOptions, WriteResult } from '../api/api.js'
import { copyKey } from '../arguments/call-arguments.js'
import { isCatchingUp } from '../home/catching-up.js'
import { QueuedWrite } from '../requests/queued-write.js'
import type { KeyQueue } from '../requests/write-queue.js'
import type { Writes } from './parts.js'
import { type FoundObject, readForWrite, readShared } from './read-object.js'

export class QueuedDelete<T> extends QueuedWrite<WriteResult<T>> {
  private readonly userKey: KeyInput
  private readonly isExplained: boolean

  /** `put` is the delete without its context. */
  constructor(
    private readonly writes: Writes<T>,
    key: KeyInput,
    private readonly put: Put,
    options: RequestOptions & { readonly explain?: boolean | undefined },
  ) {
    super(writes.core, put, options)
    this.userKey = copyKey(key)
    this.isExplained = options.explain === true
  }

  protected get verb(): string {
    return 'delete'
  }

  protected get counted(): Put {
    return this.put
  }

  protected override get lateReason(): string {
    return 'the timeout passed before the values to delete had been read'
  }

  start(queue: KeyQueue): void {
    this.read().then(
      (found) => (this.isLiveAt(now()) ? this.send(found, queue) : queue.release()),
      (error: unknown) => {
        this.reject(error)
        queue.release()
      },
    )
  }

  private async read(): Promise<FoundObject> {
    const { core, bucket, keys } = this.writes
    const { properties } = bucket
    const { key, hash } = this.writes.locate(this.userKey)
    const needsMessages = this.isExplained || isCatchingUp(core.current, bucket.name)
    const found = needsMessages ? undefined : readShared(core, properties, keys.words)
    return found ?? readForWrite(core, [this], properties, { key, hash }, this.signal)
  }

  private send({ object, fastest }: FoundObject, queue: KeyQueue): void {
    const { put, writes } = this
    const seen = { context: object && contextOf(object), coordinator: object === undefined ? 0 : fastest }
    const message = new ClientPut(writes.locate(this.userKey), put, put, seen, put)
    this.handOver(message, writes.reader, queue)
  }
}
