// Replies as plain data, which writer.ts encodes as RESP2 or RESP3. The common ones are plain JavaScript
// values: bytes and strings become bulk strings, numbers become integers, and null becomes the null reply.

import { isBytes } from '../../base/bytes.js'

export interface TextReply {
  /** `verbatim` is a bulk string in RESP2. Newlines in `simple` and `error` become spaces. */
  readonly type: 'simple' | 'error' | 'verbatim'
  readonly text: string
}

export interface MapReply {
  readonly type: 'map'
  readonly entries: readonly (readonly [Reply, Reply])[]
}

export interface SetReply {
  readonly type: 'set' | 'push'
  readonly items: readonly Reply[]
}

/** Several replies to one command, as for SUBSCRIBE. */
export interface SeriesReply {
  readonly type: 'series'
  readonly replies: readonly Reply[]
}

/** A placeholder for which no reply is sent (CLIENT REPLY OFF). */
export interface BareReply {
  readonly type: 'none'
}

export type Reply =
  | null
  | number
  /** An integer beyond 2^53. */
  | bigint
  | string
  | Uint8Array
  | readonly Reply[]
  | TextReply
  | MapReply
  | SetReply
  | SeriesReply
  | BareReply

export const ok: Reply = { type: 'simple', text: 'OK' }
export const pong: Reply = { type: 'simple', text: 'PONG' }
export const none: Reply = { type: 'none' }

export function simple(text: string): Reply {
  return { type: 'simple', text }
}

/** Creates an error reply. `text` must start with an upper-case code like `ERR`, which clients match on. */
export function error(text: string): Reply {
  return { type: 'error', text }
}

export function isError(reply: Reply): boolean {
  return typeof reply === 'object' && (reply as TextReply | null)?.type === 'error'
}

export function map(entries: readonly (readonly [Reply, Reply])[]): Reply {
  return { type: 'map', entries }
}

/** Estimates the size of a reply, from its contents without the framing. */
export function replyBytes(reply: Reply): number {
  if (reply === null || typeof reply === 'number' || typeof reply === 'bigint') return 8
  if (typeof reply === 'string' || isBytes(reply)) return reply.length + 8
  if (Array.isArray(reply)) return sumBytes(reply)
  const tagged = reply as Exclude<Reply, readonly Reply[] | null | number | bigint | string | Uint8Array>
  switch (tagged.type) {
    case 'map': {
      let bytes = 8
      for (const [key, value] of tagged.entries) bytes += replyBytes(key) + replyBytes(value)
      return bytes
    }
    case 'set':
    case 'push':
      return sumBytes(tagged.items)
    case 'series':
      return sumBytes(tagged.replies)
    case 'none':
      return 8
    default:
      return tagged.text.length + 8
  }
}

function sumBytes(items: readonly Reply[]): number {
  let bytes = 8
  for (const item of items) bytes += replyBytes(item)
  return bytes
}
