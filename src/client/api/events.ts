// The public types for bucket change events and publish/subscribe messages.

/** A change to the keys of a bucket. */
export type BucketEvent<Key> =
  /**
   * The key was written or deleted, or its value expired. A read with the bucket's `r` sees the change. The
   * last event for a key corresponds to its last write, but a write that is overwritten immediately may
   * produce no event. After a node failure, an event may be delivered twice.
   */
  | { readonly type: 'put' | 'delete' | 'expire'; readonly key: Key }
  /** All keys were removed by `clear`. */
  | { readonly type: 'clear' }
  /**
   * Events may have been lost, so reload any derived state. `'begun'` is the first event of every watch.
   * `'slow'` means that this thread or the loop fell behind. `'node-ended'` means that a node crashed.
   * `'mode-changed'` means that the bucket's `conflicts` changed, which can hide or reveal siblings.
   */
  | { readonly type: 'missed'; readonly reason: 'begun' | 'slow' | 'node-ended' | 'mode-changed' }

/** The types in which a watch returns keys. */
export interface WatchedKeys {
  readonly bytes: Uint8Array
  readonly text: string
}

/** Options for `watch`. */
export interface WatchOptions<K extends keyof WatchedKeys = 'bytes'> {
  /** Watches only keys that start with this prefix. By default, all keys are watched. */
  readonly prefix?: string | Uint8Array | undefined
  /**
   * Whether keys are returned as Uint8Arrays (`'bytes'`) or as strings (`'text'`).
   * @defaultValue 'bytes'
   */
  readonly keyType?: K | undefined
  /** Ends the watch when it is aborted. */
  readonly signal?: AbortSignal | undefined
}

/** The change feed of a bucket. */
export interface Watchable {
  /**
   * Iterates over the changes that any thread or process makes to the bucket. The watch ends when you leave
   * the loop, abort its signal or close the cluster. It buffers up to 16,384 events; beyond that, it drops
   * them and emits a `missed` event.
   * @example
   * for await (const event of settings.watch({ prefix: 'ui:', keyType: 'text' }))
   *   if (event.type === 'put') show(event.key, await settings.get(event.key))
   */
  watch<K extends keyof WatchedKeys = 'bytes'>(
    options?: WatchOptions<K>,
  ): AsyncIterableIterator<BucketEvent<WatchedKeys[K]>>
}

/** A message received from a subscription. */
export interface ChannelMessage {
  readonly channel: string
  /** The payload, as a Buffer. `String(message)` decodes it as UTF-8. */
  readonly message: Uint8Array
}

/** Options for `cluster.publish`. */
export interface PublishOptions {
  /** How long to wait for the message to be relayed on this host, in milliseconds. */
  readonly timeout?: number | undefined
  /** Stops waiting when it is aborted. */
  readonly signal?: AbortSignal | undefined
  /**
   * With `'all'`, the message also reaches the subscribers on the other hosts that are connected to the
   * cluster's home. The result counts only this host's subscribers.
   * @defaultValue 'none', with a warning if the cluster has a home
   */
  readonly home?: 'all' | 'none' | undefined
}

/** The publish/subscribe methods of a cluster. */
export interface Messaging {
  /**
   * Sends a message to all subscribers of a channel, including other threads and Redis clients, and resolves
   * to their number. Delivery is at most once: the message is lost if a node crashes while relaying it.
   */
  publish(channel: string, message: string | Uint8Array, options?: PublishOptions): Promise<number>
  /**
   * Subscribes to channels, and resolves once the subscription is active. The iterator ends when you leave
   * the loop, abort the signal or close the cluster. It fails with `overloaded` if it falls 16,384 messages
   * behind.
   * @example for await (const { message } of await cluster.subscribe('news')) console.log(String(message))
   */
  subscribe(
    channels: string | readonly string[],
    options?: { readonly signal?: AbortSignal | undefined },
  ): Promise<AsyncIterableIterator<ChannelMessage>>
}
