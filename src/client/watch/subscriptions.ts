// Routes the messages that one thread receives to its subscribers. Names are binary strings.

import { globMatches } from '../../base/glob.js'
import type { SubscriberCount, SubscriptionKind } from '../../core/protocol/watch.js'

/** `pattern` is the pattern that matched, or undefined for a subscription to the channel itself. */
export type ChannelListener = (channel: string, message: Uint8Array, pattern: string | undefined) => void

export class Channels {
  private readonly listeners: Readonly<Record<SubscriptionKind, Map<string, Set<ChannelListener>>>> = {
    channel: new Map(),
    pattern: new Map(),
  }

  /** Returns false if the listener already has this subscription. */
  add(kind: SubscriptionKind, name: string, listener: ChannelListener): boolean {
    const known = this.listeners[kind].get(name)
    if (known?.has(listener) === true) return false
    if (known === undefined) this.listeners[kind].set(name, new Set([listener]))
    else known.add(listener)
    return true
  }

  /** Returns false if there was no such subscription. */
  remove(kind: SubscriptionKind, name: string, listener: ChannelListener): boolean {
    const known = this.listeners[kind].get(name)
    if (known?.delete(listener) !== true) return false
    if (known.size === 0) this.listeners[kind].delete(name)
    return true
  }

  count(kind: SubscriptionKind, name: string): SubscriberCount {
    return [kind, name, this.listeners[kind].get(name)?.size ?? 0]
  }

  counts(): SubscriberCount[] {
    const { channel, pattern } = this.listeners
    return [
      ...Array.from(channel, ([name, { size }]): SubscriberCount => ['channel', name, size]),
      ...Array.from(pattern, ([name, { size }]): SubscriberCount => ['pattern', name, size]),
    ]
  }

  deliver(channel: string, message: Uint8Array): void {
    for (const listener of [...(this.listeners.channel.get(channel) ?? [])])
      listener(channel, message, undefined)
    if (this.listeners.pattern.size === 0) return
    const bytes = Buffer.from(channel, 'latin1')
    for (const [pattern, listeners] of [...this.listeners.pattern]) {
      if (!globMatches(Buffer.from(pattern, 'latin1'), bytes)) continue
      for (const listener of [...listeners]) listener(channel, message, pattern)
    }
  }
}
