// What a process with nodes offers to the operator: commands over its socket, and a live page. Both are in a program of their own
// (src/monitor/operator-program.ts), which is loaded when they are first asked for.
//
// Invariant: nothing here can end the nodes or keep them from starting. What fails is a line in the log.

import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import type { Cluster } from '../client/api.js'
import type { LogLevel } from '../client/attach/handle.js'
import { findProgram, operatorProgram } from '../program.js'

type Log = (level: LogLevel, text: string) => void

/** Of one cluster. */
export interface OperatorService {
  /** Answers the commands that come over this socket. */
  serve(socket: Socket): void
  /** Shows the live page at this port as soon as it is free. The first port that was asked for counts. */
  showPage(port: number): void
  close(): void
}

/** What the program exports. */
export interface OperatorProgram {
  openService(cluster: Cluster, log: Log): OperatorService
}

export class Operator {
  private readonly cluster: Cluster
  private readonly log: Log
  private service: OperatorService | undefined

  constructor(cluster: Cluster, log: Log) {
    this.cluster = cluster
    this.log = log
  }

  serve(socket: Socket): void {
    try {
      this.load().serve(socket)
    } catch (error) {
      this.log('warn', `operator commands are not available: ${(error as Error).message}`)
      socket.destroy()
    }
  }

  showPage(port: number): void {
    try {
      this.load().showPage(port)
    } catch (error) {
      this.log('warn', `the dashboard is not available: ${(error as Error).message}`)
    }
  }

  private load(): OperatorService {
    if (this.service !== undefined) return this.service
    const load = createRequire(import.meta.url)
    const program = load(fileURLToPath(findProgram(operatorProgram))) as OperatorProgram
    this.service = program.openService(this.cluster, this.log)
    return this.service
  }

  close(): void {
    this.service?.close()
  }
}
