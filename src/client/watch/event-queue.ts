// A bounded queue of events, which the application consumes as an async iterator.
//
// Invariant: after `end`, no more events are delivered, and the queue's watch or subscription has been
// released.

import { limits } from '../../base/limits.js'

interface Reader<E> {
  readonly resolve: (result: IteratorResult<E, undefined>) => void
  readonly reject: (error: unknown) => void
}

export class EventQueue<E> implements AsyncIterableIterator<E> {
  /** The buffered events are those from index `first` on. */
  private events: E[] = []
  private first = 0
  private readers: Reader<E>[] = []
  private failure: Error | undefined
  private isEnded = false
  private release: () => void = () => {}

  /** `overflow` runs if an event does not fit. It may end the queue, or empty it and push another event. */
  constructor(private readonly overflow: (queue: EventQueue<E>) => void) {}

  /** Registers a function that is called once, when the queue ends. */
  endWith(release: () => void): void {
    if (this.isEnded) release()
    else this.release = release
  }

  push(event: E): void {
    if (this.isEnded) return
    const reader = this.readers.shift()
    if (reader !== undefined) reader.resolve({ done: false, value: event })
    else if (this.events.length - this.first < limits.eventsWaitingMax) this.events.push(event)
    else this.overflow(this)
  }

  empty(): void {
    this.events = []
    this.first = 0
  }

  /** Ends the iteration. With a `failure`, the consumer's loop throws it. */
  end(failure?: Error): void {
    if (this.isEnded) return
    this.isEnded = true
    this.failure = failure
    this.empty()
    const { readers, release } = this
    this.readers = []
    for (const { resolve, reject } of readers) {
      if (failure === undefined) resolve({ done: true, value: undefined })
      else reject(this.takeFailure())
    }
    release()
  }

  /** Returns the error and clears it, so that it is thrown only once. */
  private takeFailure(): Error | undefined {
    const { failure } = this
    this.failure = undefined
    return failure
  }

  next(): Promise<IteratorResult<E, undefined>> {
    if (this.first < this.events.length) {
      const value = this.events[this.first++] as E
      // A consumer may never catch up completely, so consumed events are released once they are the majority.
      if (2 * this.first >= this.events.length) {
        this.events = this.events.slice(this.first)
        this.first = 0
      }
      return Promise.resolve({ done: false, value })
    }
    if (this.failure !== undefined) return Promise.reject(this.takeFailure())
    if (this.isEnded) return Promise.resolve({ done: true, value: undefined })
    return new Promise((resolve, reject) => this.readers.push({ resolve, reject }))
  }

  return(): Promise<IteratorResult<E, undefined>> {
    this.end()
    return Promise.resolve({ done: true, value: undefined })
  }

  [Symbol.asyncIterator](): this {
    return this
  }
}
