// Bounds the number of operations in flight.
//
// Invariant: operations start in call order.

export class Semaphore {
  /** Two stacks form the queue, because `shift` takes linear time on a long array. */
  private arrived: (() => void)[] = []
  private leaving: (() => void)[] = []

  constructor(private free: number) {}

  /** Runs `act` as soon as there is room. It must not wait for another operation of this semaphore. */
  async run<T>(act: () => Promise<T>): Promise<T> {
    if (this.free > 0) this.free--
    else await new Promise<void>((start) => this.arrived.push(start))
    try {
      return await act()
    } finally {
      this.release()
    }
  }

  private release(): void {
    if (this.leaving.length === 0 && this.arrived.length > 0) {
      this.leaving = this.arrived.reverse()
      this.arrived = []
    }
    const start = this.leaving.pop()
    if (start === undefined) this.free++
    else start()
  }
}
