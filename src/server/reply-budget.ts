// Bounds the memory that replies occupy across all connections: replies that are being built, and replies
// that their clients have not read yet. Each connection has one account, and the budget has three states:
//
//   normal      under half of the limit   connections are bounded only by their own limits
//   tight       over half of the limit    large replies wait; clients that do not read are disconnected
//   exhausted   over the limit            no connection starts another command
//
// One reply may be larger than the whole budget, so one account at a time may overdraw. Its bytes do not
// count toward the states, and it keeps that right until its client has read the reply.
//
// Invariant: no connection waits forever. The oldest request of the overdrawn account can always continue,
// and a client that holds memory without reading is disconnected (output.ts). One that reads slowly is kept,
// so a wait for its right to overdraw has a deadline. If slow readers exhaust the budget, nobody could be
// served, so they are disconnected until it is normal again.

export interface ReplyAccount {
  /** Changed only by `ReplyBudget.charge`. */
  bytes: number
  /** Whether its client reads too little to return any memory. */
  readonly isSlow: boolean
  /** Called when memory was freed, after `waitForMemory`. */
  readonly wake: () => void
}

export class ReplyBudget {
  /** How often the right to overdraw has been returned. Each time, the next waiting account gets it. */
  repayments = 0
  private totalBytes = 0
  private overdrawn: ReplyAccount | undefined
  /** The waiting accounts, in the order in which they started to wait. */
  private readonly waiting = new Set<ReplyAccount>()
  private isWakeScheduled = false
  private isShedding = false

  constructor(private readonly bytesMax: number) {}

  private get countedBytes(): number {
    return this.totalBytes - (this.overdrawn?.bytes ?? 0)
  }

  get isExhausted(): boolean {
    return this.countedBytes >= this.bytesMax
  }

  /** Whether the account that has the right to overdraw is returning its memory. */
  get isBeingRepaid(): boolean {
    return this.overdrawn?.isSlow === false
  }

  /** Whether the account must be closed although its client reads. */
  mustShed(account: ReplyAccount): boolean {
    if (!account.isSlow) return false
    this.isShedding ||= this.isExhausted
    return this.isShedding && this.isTightFor(account)
  }

  /** Whether other connections need the memory that this account holds. */
  isTightFor(account: ReplyAccount): boolean {
    if (account !== this.overdrawn) return this.countedBytes > this.bytesMax / 2
    return this.waiting.size > (this.waiting.has(account) ? 1 : 0)
  }

  /** Whether the account can take more bytes without making the budget tight. */
  hasRoom(account: ReplyAccount, bytes: number): boolean {
    return account !== this.overdrawn && this.countedBytes + bytes <= this.bytesMax / 2
  }

  /** Gives the account the right to overdraw, unless another account has it or is about to be offered it. */
  overdraw(account: ReplyAccount): boolean {
    if (!this.isWakeScheduled) this.overdrawn ??= account
    return this.overdrawn === account
  }

  /** Sets the bytes that the account holds. */
  charge(account: ReplyAccount, bytes: number): void {
    const change = bytes - account.bytes
    account.bytes = bytes
    this.totalBytes += change
    if (this.countedBytes <= this.bytesMax / 2) this.isShedding = false
    if (change < 0) this.wakeAll()
  }

  /** Ends the account's right to overdraw, if it holds no bytes. */
  repay(account: ReplyAccount): void {
    if (account !== this.overdrawn || account.bytes > 0) return
    this.overdrawn = undefined
    this.repayments++
    // If the account needs it again, it waits behind the others.
    this.waiting.delete(account)
    this.wakeAll()
  }

  waitForMemory(account: ReplyAccount): void {
    this.waiting.add(account)
  }

  stopWaiting(account: ReplyAccount): void {
    if (this.waiting.size > 0) this.waiting.delete(account)
  }

  private wakeAll(): void {
    if (this.isWakeScheduled || this.waiting.size === 0) return
    this.isWakeScheduled = true
    setImmediate(() => {
      this.isWakeScheduled = false
      for (const account of [...this.waiting]) account.wake()
    })
  }
}
