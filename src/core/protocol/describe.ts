// Formats messages as short strings, for the simulator's transcripts and for `explain`.

import type { Address } from './address.js'
import type { Envelope, Message } from './envelope.js'
import { textsIn } from './key-list.js'

export function describeEnvelope(envelope: Envelope): string {
  const request = envelope.request === 0 ? '' : ` #${envelope.request}`
  return `${nameOf(envelope.from)} -> ${nameOf(envelope.to)}${request} ${describeMessage(envelope.message)}`
}

/** Formats an address, for example `vnode 2/17`. */
export function nameOf(address: Address): string {
  return address.kind === 'vnode'
    ? `vnode ${address.node}/${address.partition}`
    : `${address.kind} ${address.node}`
}

export function describeMessage(message: Message): string {
  switch (message.type) {
    case 'put':
      return `put ${printable(message.key)} ${message.change} w=${message.w} dw=${message.dw}`
    case 'put-answered':
      return `put-answered w=${message.stored} dw=${message.durable} ${message.level}`
    case 'get':
      return `get ${printable(message.key)} r=${message.r}`
    case 'get-answered':
      return `get-answered ${message.object?.siblings.length ?? 0} values`
    case 'replicate':
      return `replicate ${printable(message.key)} ${message.level}`
    case 'replicated':
      return `replicated ${message.level}`
    case 'fetch':
      return `fetch ${printable(message.key)}`
    case 'fetched':
      return `fetched ${message.object === undefined ? 'nothing' : `${message.object.length} bytes`}${message.complete ? '' : ' incomplete'}`
    case 'store-hint':
    case 'fetch-hint':
      return `${message.type} ${printable(message.key)} for node ${message.owner}`
    case 'hint-fetched':
      return `hint-fetched ${message.object === undefined ? 'nothing' : `${message.object.length} bytes`}`
    case 'page-fetched':
      return `page-fetched ${message.rows.length} rows${message.complete ? '' : ' incomplete'}`
    case 'range':
    case 'try-range':
    case 'fetch-entries': {
      const { type, prefix, fields, limit } = message
      return `${type} ${printable(prefix)} by ${fields.join(', ') || 'key'}, ${limit === 0 ? 'count only' : `${limit} at most`}`
    }
    case 'range-answered':
    case 'entries-fetched':
      return `${message.type} ${textsIn(message.entries).length} entries${message.isCut ? ', and more follow' : ''}`
    case 'entries-failed':
      return `entries-failed ${message.percent === undefined ? message.code : `because the index is ${message.percent}% built`}`
    case 'nodes-changed':
      return `nodes-changed ${message.version} ${message.nodes.map((view) => `${view.node}:${view.state}:${view.generation}`).join(' ')}`
    default:
      return 'code' in message ? `${message.type} ${message.code}` : message.type
  }
}

export function printable(key: string): string {
  return key.replaceAll('\0', '/')
}
