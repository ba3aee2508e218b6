// The greeting: the first line that each side of a holder's socket sends. It is JSON that every past and
// future version of ringspun can read, so each side can report a version mismatch to its user.
//
//     process:  {"ringspun":"1.0.1","format":8,"messages":2,"clientProtocols":[1],"wants":"attach", ...}
//     holder:   {"ringspun":"1.0.0","format":8,"messages":1,"clientProtocols":[1],"state":"open", ...}
//
// Invariant: the names and meanings of these fields never change. A version may add fields, and ignores
// fields that it does not know.

import type { Socket } from 'node:net'
import { RingspunError, withRemedy } from '../base/errors.js'
import { oldestMessageVersion } from '../base/previous-release.js'
import { attempt } from '../base/system/attempt.js'
import { runtime } from '../base/system/node-process.js'
import { commonFormat, writtenFormat } from '../base/system/serialization.js'
import type { MemoryName } from '../base/system/shared-pages.js'
import { clientProtocol, memoryFormat, messageVersion, version } from '../base/version.js'

interface PeerInfo {
  readonly ringspun: string
  /** The numbers of version.ts. Releases without rolling upgrades send only the first. */
  readonly format: number
  readonly messages?: number
  /** A process lists those that it supports, and a holder names the one in use. */
  readonly clientProtocols?: readonly number[]
  readonly process: number
  /** Absent for Node.js. Runtimes do not share a monotonic clock, so their deadlines cannot be compared. */
  readonly runtime?: string
  /** The format of the messages that follow the greeting (serialization.ts). Absent for the common one. */
  readonly serialization?: number
}

export interface Greeting extends PeerInfo {
  /**
   * The purpose of the connection:
   * - 'attach': the process wants to use the cluster.
   * - 'end': `ringspun serve` or another release asks the holder to exit, and takes its place.
   * - 'unused': the process wants exclusive use of the directory, if the holder has no clients.
   * - 'answer': the process checks that the holder is still responsive.
   * - 'operate': operator commands follow, in the Redis protocol.
   * - 'stop': `ringspun stop` asks a holder or a server to shut down gracefully.
   */
  readonly wants: 'attach' | 'end' | 'unused' | 'answer' | 'operate' | 'stop'
  /** How long the holder keeps running, at least, after this process has left. */
  readonly lingerMs?: number
  /** Set if the process cannot map the holder's memory, or does not want to. */
  readonly memory?: 'socket'
  /** The port on which the holder should serve the dashboard. */
  readonly http?: number
  /** Set if the process would replace the holder with one of its own release. */
  readonly mayHold?: boolean
  /** Identifies the process's installed files and Node.js. */
  readonly deployment?: string
  /** The folder from which the process has loaded ringspun. */
  readonly installedAt?: string | undefined
  /** Set if the connection belongs to a worker thread. */
  readonly isWorker?: boolean
}

/** A port number, or the absolute path of a Unix socket. */
export type ServerAddress = number | string

export interface GreetingResponse extends PeerInfo {
  /** With 'closing', the holder will soon exit, closing this connection. With 'refused', see `reason`. */
  readonly state: 'open' | 'closing' | 'refused'
  readonly reason?: string
  /** In response to 'stop', the lines that say which options change and which do not. */
  readonly report?: readonly string[]
  /**
   * In response to 'answer', the addresses that a server is about to release. It is empty for any other
   * process, and for a server that is not shutting down.
   */
  readonly releasing?: readonly ServerAddress[]
  /** In response to 'answer', whether this is a holder that exits as soon as it has no clients. */
  readonly exitsWhenUnused?: boolean
  /** Set in the response to 'operate' (base/previous-release.ts). */
  readonly takesCommands?: true
  /** A sample of the holder's shared memory. If it cannot be mapped, reconnect with `memory: 'socket'`. */
  readonly memory?: MemoryName
}

const lineBytesMax = 64 * 1024
const newline = 10
const serialization = writtenFormat()

export const ownRelease: PeerInfo = {
  ringspun: version,
  format: memoryFormat,
  messages: messageVersion,
  clientProtocols: [clientProtocol],
  process: process.pid,
  ...(runtime !== 'node' && { runtime }),
  ...(serialization !== commonFormat && { serialization }),
}

export type Wants = Omit<Greeting, keyof PeerInfo>

export function lineOf(what: Wants | Omit<GreetingResponse, keyof PeerInfo>): string {
  return `${JSON.stringify({ ...ownRelease, ...what })}\n`
}

/**
 * Reads one line, pauses the socket and leaves any further data in it. Resolves to undefined if the other
 * side did not send a valid line.
 */
export function readLine<S extends PeerInfo>(socket: Socket): Promise<S | undefined> {
  return new Promise((resolve) => {
    let read = Buffer.alloc(0)
    const end = (line: string) => {
      socket.off('data', receive)
      socket.off('close', closed)
      socket.pause()
      resolve(parse<S>(line))
    }
    const closed = () => end('')
    const receive = (data: Buffer) => {
      read = Buffer.concat([read, data])
      const at = read.indexOf(newline)
      if (at < 0 && read.length <= lineBytesMax) return
      end(read.toString('utf8', 0, Math.max(0, at)))
      if (at >= 0 && at + 1 < read.length) socket.unshift(read.subarray(at + 1))
    }
    socket.on('data', receive)
    socket.once('close', closed)
    socket.resume()
  })
}

function parse<S extends PeerInfo>(line: string): S | undefined {
  const found = attempt(() => JSON.parse(line) as S)
  return typeof found?.ringspun === 'string' ? found : undefined
}

/** Whether the peer's release is older than the previous one. */
export function isTooOld(peer: PeerInfo): boolean {
  return (peer.messages ?? 0) < oldestMessageVersion && compareReleases(peer, ownRelease) < 0
}

/** An old process reports `holder-version` only if the refusal names no client protocol that it knows. */
export function refusalOfTooOld(): string {
  return `${JSON.stringify({ ...ownRelease, clientProtocols: [], state: 'refused' })}\n`
}

/** Whether the two processes can use one cluster. */
export function isCompatible(peer: PeerInfo): boolean {
  const { clientProtocols: theirs, runtime: runsOn = 'node' } = peer
  const hasProtocol = Array.isArray(theirs) && theirs.includes(clientProtocol)
  return hasProtocol && !isTooOld(peer) && runsOn === runtime && hasSameSerialization(peer)
}

/** Whether each of the two processes can deserialize the messages of the other. */
export function hasSameSerialization({ serialization: theirs = commonFormat }: PeerInfo): boolean {
  return theirs === serialization
}

/** Whether each of the two processes can read what the other writes to memory and to mailboxes. */
export function hasSameLayout({ format, messages }: PeerInfo): boolean {
  return format === memoryFormat && messages === messageVersion
}

/** The result is positive if `a` is the newer release. A prerelease precedes its version. */
export function compareReleases(a: PeerInfo, b: PeerInfo): number {
  const sortable = ({ ringspun, messages, format }: PeerInfo) =>
    `${ringspun.includes('-') ? ringspun : `${ringspun}~`} ${messages} ${format}`.replace(/\d+/g, (digits) =>
      digits.padStart(16, '0'),
    )
  return Number(sortable(a) > sortable(b)) - Number(sortable(a) < sortable(b))
}

/** Returns the error for a process whose request the holder has refused. */
export function refusedBy(dir: string, response: GreetingResponse): RingspunError {
  const { ringspun, process: holder, reason } = response
  if (isCompatible(response)) {
    return new RingspunError('data-dir-locked', `${dir} is open in another process (${holder}): ${reason}`, {
      dir,
      holder,
    })
  }
  if (isTooOld(response)) {
    const text = `the holder of ${dir} (process ${holder}) runs ringspun ${ringspun}, but ringspun ${version} shares a cluster only with the previous release and later ones`
    return withRemedy(
      new RingspunError('holder-version', text, { dir, holder, version: ringspun }),
      `stop all processes that use the directory, run \`npx ringspun stop --dir DIR\`, and start them with ringspun ${version}. To avoid an outage, upgrade one release at a time`,
    )
  }
  const { runtime: theirs = 'node' } = response
  if (theirs !== runtime) {
    const text = `the holder of ${dir} (process ${holder}) runs on ${theirs}, but this process runs on ${runtime}`
    return new RingspunError('holder-version', text, { dir, holder, version: ringspun })
  }
  if (!hasSameSerialization(response)) {
    const text = `the holder of ${dir} (process ${holder}) uses V8's serialization format ${response.serialization ?? commonFormat}, but this process uses format ${serialization} on Node.js ${process.versions.node}`
    return withRemedy(
      new RingspunError('holder-version', text, { dir, holder, version: ringspun }),
      'run all processes on the same major version of Node.js, or upgrade ringspun to a release that supports both versions',
    )
  }
  const which = ringspun === version ? `another build of ringspun ${version}` : `ringspun ${ringspun}`
  const text = `the holder of ${dir} (process ${holder}) runs ${which}, which has no client protocol in common with this process's ringspun ${version}`
  return new RingspunError('holder-version', text, { dir, holder, version: ringspun })
}
