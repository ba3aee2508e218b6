// The type of a line in a scenario (see scenarios.ts), and replies that many lines share.

import { errorTable } from '../../../dist/base/errors.js'

export type Line = readonly [command: string, resp2: string, resp3?: string]

export const far = 4_102_444_800
export const nil = '$-1\r\n'
export const arity = (name: string) => `-ERR wrong number of arguments for '${name}' command\r\n`
export const notInteger = '-ERR value is not an integer or out of range\r\n'
export const syntax = '-ERR syntax error\r\n'
export const badExpiry = (name: string) => `-ERR invalid expire time in '${name}' command\r\n`
export const bulk = (text: string) => `$${text.length}\r\n${text}\r\n`
export const verbatim = (text: string) => `=${text.length + 4}\r\ntxt:${text}\r\n`
export const queued = '+QUEUED\r\n'
export const abort = '-EXECABORT Transaction discarded because of previous errors.\r\n'
export const array = (...items: readonly string[]) => `*${items.length}\r\n${items.join('')}`

/** The fake cluster's reply to a write whose condition is not met. */
export function unmet(condition: string): string {
  return `-ERR condition-failed: the key is not ${condition} (${errorTable['condition-failed'].remedy})\r\n`
}
