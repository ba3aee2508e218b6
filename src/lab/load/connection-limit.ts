// Recognizes a run that has opened more connections than the server or this process allows. The general
// remedy of `server-unreachable` is to correct the address, which would not help.

import { RingspunError, withRemedy } from '../../base/errors.js'

const serverLimit =
  "lower --connections or --threads, close the server's other clients, or raise its limit (`maxclients` in Redis)"
const processLimit = 'lower --connections or --threads, or raise the limit on open files (`ulimit -n`)'

/**
 * Returns the error with a remedy for the limit that caused it, if any did. Call it in the calling thread,
 * because an error loses its remedy between threads. `wasReached` says that the server has already accepted
 * a connection: a full server may close further ones before its error message is read.
 */
export function withLimitRemedy(error: unknown, wasReached: boolean): unknown {
  if (!(error instanceof RingspunError) || error.code !== 'server-unreachable') return error
  const { message } = error
  if (/\bE[MN]FILE\b/.test(message)) return withRemedy(error, processLimit)
  const isTurnedAway =
    wasReached && /closed the connection|socket disconnected|ECONNRESET|EPIPE/.test(message)
  return isTurnedAway || /max number of clients/i.test(message) ? withRemedy(error, serverLimit) : error
}
