// Checks client passwords, for the Redis port and the dashboard. After a wrong password, further attempts
// from the same address are rate-limited: they are checked one at a time, with a pause in between.
//
// Invariants: comparisons take constant time. A delayed attempt is compared only after the delay, so a client
// that disconnects early learns nothing.

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import type { Millis } from '../base/units.js'

/** The result of a check. 'too-many' means the attempt was rate-limited without comparing the password. */
export type Verdict = 'right' | 'wrong' | 'too-many'

const pauseMs: Millis = 250
/** An attempt that would have to wait longer than this is refused. */
const waitMsMax: Millis = 5_000
/** The maximum number of addresses to remember after a wrong password. */
const sourcesMax = 4_096

export class Passwords {
  private readonly secret = randomBytes(32)
  private accepted: readonly Buffer[]
  /** When the next attempt from each address may be compared. */
  private readonly due = new Map<string, Millis>()

  /** A client may authenticate with any of the passwords. */
  constructor(passwords: readonly string[]) {
    this.accepted = this.digestsOf(passwords)
  }

  /** Replaces the passwords. Clients that have authenticated with an old one stay connected. */
  replace(passwords: readonly string[]): void {
    this.accepted = this.digestsOf(passwords)
  }

  private digestsOf(passwords: readonly string[]): Buffer[] {
    return passwords.map((password) => this.digest(Buffer.from(password)))
  }

  /** Comparing digests of a fixed length hides the password's length. */
  private digest(password: Uint8Array): Buffer {
    return createHmac('sha256', this.secret).update(password).digest()
  }

  /** Checks a password. `address` is the client's IP address, or the path of the Unix socket. */
  check(address: string, password: Uint8Array): Verdict | Promise<Verdict> {
    const source = sourceOf(address)
    const now = Date.now()
    const due = this.due.get(source) ?? 0
    if (due <= now) return this.compare(source, password)
    if (due - now > waitMsMax) return 'too-many'
    this.due.set(source, due + pauseMs)
    return new Promise((resolve) => {
      setTimeout(() => resolve(this.compare(source, password)), due - now)
    })
  }

  private compare(source: string, password: Uint8Array): Verdict {
    const digest = this.digest(password)
    let isRight = false
    for (const each of this.accepted) if (timingSafeEqual(each, digest)) isRight = true
    if (isRight) return 'right'
    const now = Date.now()
    if (this.due.size >= sourcesMax) this.forget(now)
    this.due.set(source, Math.max(this.due.get(source) ?? 0, now + pauseMs))
    return 'wrong'
  }

  private forget(now: Millis): void {
    for (const [source, due] of this.due) if (due <= now) this.due.delete(source)
    const [oldest] = this.due.keys()
    if (this.due.size >= sourcesMax && oldest !== undefined) this.due.delete(oldest)
  }
}

/**
 * Returns the key for rate limiting: the address itself, or for IPv6 its /64 network, since one client may
 * control all of that network's addresses.
 */
export function sourceOf(address: string): string {
  if (!address.includes(':') || address.includes('.')) return address
  const [head = '', tail] = address.split('::')
  const groups = head === '' ? [] : head.split(':')
  if (tail !== undefined) {
    const after = tail === '' ? [] : tail.split(':')
    while (groups.length + after.length < 8) groups.push('0')
    groups.push(...after)
  }
  return groups.slice(0, 4).join(':')
}
