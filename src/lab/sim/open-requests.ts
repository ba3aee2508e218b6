// Matches the responses that a checker observes with what it recorded about their requests.

import type { Address } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'

const requestsMax = 4_096

/** Identifies a request. The key includes the partition, because each vnode numbers its own requests. */
export function requestKey({ from, to, request }: Envelope): string {
  return `${addressKey(to)} ${addressKey(from)} ${request}`
}

/** Returns the `requestKey` of the request to which this envelope responds. */
export function responseKey({ from, to, request }: Envelope): string {
  return `${addressKey(from)} ${addressKey(to)} ${request}`
}

export function addressKey({ kind, node, partition }: Address): string {
  return `${kind} ${node} ${partition}`
}

/** A map that drops its oldest entry beyond `requestsMax`, because responses arrive soon or never. */
export class OpenRequests<T> extends Map<string, T> {
  override set(id: string, value: T): this {
    super.set(id, value)
    if (this.size > requestsMax) this.delete(this.keys().next().value as string)
    return this
  }

  take(id: string): T | undefined {
    const value = this.get(id)
    this.delete(id)
    return value
  }
}
