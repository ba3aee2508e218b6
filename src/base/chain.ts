// A doubly linked FIFO list whose items hold the links, so that any item can leave it in constant time.

export interface Link<T> {
  previous: T | undefined
  next: T | undefined
}

export class Chain<T extends Link<T>> {
  first: T | undefined
  size = 0
  last: T | undefined

  /** The item must not be in another chain. */
  has(item: T): boolean {
    return item.previous !== undefined || item === this.first
  }

  push(item: T): void {
    item.previous = this.last
    if (this.last === undefined) this.first = item
    else this.last.next = item
    this.last = item
    this.size++
  }

  unshift(item: T): void {
    item.next = this.first
    if (this.first === undefined) this.last = item
    else this.first.previous = item
    this.first = item
    this.size++
  }

  remove(item: T): void {
    const { previous, next } = item
    if (previous === undefined) this.first = next
    else previous.next = next
    if (next === undefined) this.last = previous
    else next.previous = previous
    item.previous = undefined
    item.next = undefined
    this.size--
  }
}
