// The operator services of a process that runs nodes: commands over its socket, and the dashboard. Both live
// in a separate bundle (src/monitor/operator-program.ts), which is loaded on first use.
//
// Invariant: nothing here can stop the nodes or prevent them from starting. Failures are only logged.

import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { findProgram } from '../base/installation/installation.js'
import type { Cluster } from '../client/api/api.js'
import type { LogLevel } from '../client/attach/handle.js'
import { operatorProgram } from '../program.js'

export type Log = (level: LogLevel, text: string) => void

/** The operator services of one cluster. */
export interface OperatorService {
  /** Serves the commands that arrive on this socket. */
  serve(socket: Socket): void
  /** Serves the dashboard on this port as soon as it is free. Only the first requested port is used. */
  showPage(port: number): void
  close(): void
}

/** The exports of the operator bundle. */
export interface OperatorProgram {
  openService(cluster: Cluster, log: Log, onListening: (url: string) => void): OperatorService
}

export class Operator {
  private service: OperatorService | undefined

  constructor(
    private readonly cluster: Cluster,
    private readonly log: Log,
    /** Called with the dashboard's URL once it accepts connections. */
    private readonly onListening: (url: string) => void,
  ) {}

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
    this.service = program.openService(this.cluster, this.log, this.onListening)
    return this.service
  }

  close(): void {
    this.service?.close()
  }
}
