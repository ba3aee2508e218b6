// The first line that each side of a socket sends: JSON, which every version of ringspun can read, earlier or later. So each side can
// tell its user which versions have met.
//
//     process:  {"ringspun":"0.1.0","format":3,"process":4711,"wants":"attach","lingerMs":60000}
//     holder:   {"ringspun":"0.1.0","format":3,"process":4712,"state":"open"}
//
// Invariant: these fields keep their names and meanings for ever. A version may add fields, and ignores those that it does not know.

import type { Socket } from 'node:net'
import { RingspunError } from '../base/errors.js'
import { runtime } from '../base/system/node-process.js'
import type { MemoryName } from '../base/system/shared-pages.js'
import { format } from '../client/attach/handle.js'
import { version } from '../version.js'

interface Side {
  readonly ringspun: string
  readonly format: number
  readonly process: number
  /** Absent for Node.js. Runtimes do not share a monotonic clock, so their deadlines cannot be compared. */
  readonly runtime?: string
}

export interface Greeting extends Side {
  /**
   * 'end': `ringspun serve` asks the holder to end, and takes its place. 'unused': the process opens the directory for itself, if the holder has
   * no other process. 'answer': the process asks whether the holder still answers. 'operate': what follows are commands of operators, in the
   * Redis protocol. 'stop': `ringspun stop` asks a holder or a server to shut down gracefully.
   */
  readonly wants: 'attach' | 'end' | 'unused' | 'answer' | 'operate' | 'stop'
  /** How long the holder stays when this process was the last to leave. */
  readonly lingerMs?: number
  /** The process cannot have the holder's memory, or does not want it. */
  readonly memory?: 'socket'
  /** The holder shows its live page at this port. */
  readonly http?: number
}

export interface Answer extends Side {
  /** 'closing': the holder ends soon, and this connection with it. 'refused': `reason` says why. */
  readonly state: 'open' | 'closing' | 'refused'
  readonly reason?: string
  /** With 'open': it takes the commands. A holder of an earlier version has taken the process for one that attaches. */
  readonly takesCommands?: true
  /** A piece of the holder's memory. A process that cannot open it asks again, with `memory: 'socket'`. */
  readonly memory?: MemoryName
}

const lineBytesMax = 64 * 1024
const newline = 10

export function lineOf(what: Omit<Greeting, keyof Side> | Omit<Answer, keyof Side>): string {
  const self: Side = {
    ringspun: version,
    format,
    process: process.pid,
    ...(runtime !== 'node' && { runtime }),
  }
  return `${JSON.stringify({ ...self, ...what })}\n`
}

/** Reads one line and leaves the rest in the socket, which is paused. Undefined: the other side has said nothing that can be read. */
export function readLine<S extends Side>(socket: Socket): Promise<S | undefined> {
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

function parse<S extends Side>(line: string): S | undefined {
  try {
    const found = JSON.parse(line) as S
    return typeof found?.ringspun === 'string' ? found : undefined
  } catch {
    return undefined
  }
}

export function isSameVersion(other: Side): boolean {
  return other.ringspun === version && other.format === format && (other.runtime ?? 'node') === runtime
}

/** The error of a process that cannot attach to this holder. */
export function refusedBy(dir: string, answer: Answer): RingspunError {
  const { ringspun, process: holder, reason } = answer
  if (isSameVersion(answer)) {
    return new RingspunError('data-dir-locked', `${dir} is open in another process (${holder}): ${reason}`, {
      dir,
      holder,
    })
  }
  const { runtime: theirs = 'node' } = answer
  if (theirs !== runtime) {
    const text = `process ${holder} holds the nodes of ${dir} on ${theirs}, and this process runs on ${runtime}`
    return new RingspunError('holder-version', text, { dir, holder, version: ringspun })
  }
  const which = ringspun === version ? `another build of ringspun ${version}` : `ringspun ${ringspun}`
  const text = `process ${holder} holds the nodes of ${dir} with ${which}, and this process has ringspun ${version}`
  return new RingspunError('holder-version', text, { dir, holder, version: ringspun })
}
