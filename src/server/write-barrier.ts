// Holds a connection's PUBLISH commands back until its earlier writes have finished, so that a subscriber can
// read the change that a message announces. Later writes do not wait, so a pipeline stays concurrent.
//
// Invariant: the waiting commands are released in the order of their arrival.

/** Consecutive writes, and the commands that directly follow them. */
export interface WriteGroup<T> {
  unfinished: number
  readonly waiting: T[]
  next: WriteGroup<T> | undefined
}

export class WriteBarrier<T> {
  private oldest: WriteGroup<T> = { unfinished: 0, waiting: [], next: undefined }
  private newest = this.oldest

  /** Registers a write, and returns the group to pass to `finishWrite`. */
  startWrite(): WriteGroup<T> {
    if (this.newest.waiting.length > 0) {
      this.newest.next = { unfinished: 0, waiting: [], next: undefined }
      this.newest = this.newest.next
    }
    this.newest.unfinished++
    return this.newest
  }

  /** Queues the command behind the unfinished writes. Returns false if there are none. */
  hold(command: T): boolean {
    if (this.oldest.unfinished === 0) return false
    this.newest.waiting.push(command)
    return true
  }

  /** Adds the commands that may run now to `ready`. */
  finishWrite(group: WriteGroup<T>, ready: T[]): void {
    group.unfinished--
    while (this.oldest.unfinished === 0 && this.oldest.waiting.length > 0) {
      for (const command of this.oldest.waiting.splice(0)) ready.push(command)
      this.oldest = this.oldest.next ?? this.oldest
    }
  }
}
