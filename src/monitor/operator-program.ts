// The operator service, which a process that runs nodes loads on the first operator request
// (src/processes/operator.ts). It serves the command line over the data directory's socket, and the
// dashboard.
//
// Invariant: inspecting a cluster does not change it. No thread is attached, and no bucket is opened except
// to explain a request.

import type { RingspunError } from '../base/errors.js'
import { findProgram } from '../base/installation/installation.js'
import type { Millis } from '../base/units.js'
import type { Cluster } from '../client/api/api.js'
import type { Log, OperatorService } from '../processes/operator.js'
import { dashboardModule } from '../program.js'
import { operatorTable } from '../server/commands/table.js'
import { takeConnections } from '../server/redis-server.js'
import { ClusterSource } from './cluster-source.js'
import type { Monitor } from './http-server.js'

/** How often to retry a port in use. The previous holder process or another program may still release it. */
const retryMs: Millis = 2_000

export function openService(cluster: Cluster, log: Log, onListening: (url: string) => void): OperatorService {
  const openMetrics = () => {
    const source = new ClusterSource(titleOf(cluster), cluster)
    return () => ({ title: source.title, ...source.sample() })
  }
  const connections = takeConnections({ cluster, openMetrics, log }, { host: '', port: 0 }, operatorTable())
  const page = new Page(cluster, log, onListening)
  return {
    serve: (socket) => {
      connections.take(socket)
      // The socket was paused after its first line.
      socket.resume()
    },
    showPage: (port) => page.show(port),
    close: () => {
      clearInterval(connections.sweep)
      page.close()
    },
  }
}

function titleOf({ options }: Cluster): string {
  return `ringspun, ${options.dir}`
}

class Page {
  private port: number | undefined
  private monitor: Monitor | undefined
  private retry: NodeJS.Timeout | undefined
  private isClosed = false

  constructor(
    private readonly cluster: Cluster,
    private readonly log: Log,
    private readonly onListening: (url: string) => void,
  ) {}

  show(port: number): void {
    if (this.port === undefined) {
      this.port = port
      void this.open(port, true)
    } else if (port !== 0 && port !== this.port)
      this.log('warn', `the dashboard is already on port ${this.port}, not on ${port}`)
  }

  private async open(port: number, isFirst: boolean): Promise<void> {
    const { cluster, log } = this
    try {
      const { href } = findProgram(dashboardModule)
      const { startMonitor } = (await import(href)) as typeof import('./http-server.js')
      const source = new ClusterSource(titleOf(cluster), cluster)
      const monitor = await startMonitor({ source, host: '127.0.0.1', port, log })
      this.monitor = monitor
      if (this.isClosed) return void monitor.close()
      const url = `http://127.0.0.1:${monitor.port}/`
      log('info', `the dashboard is at ${url}`)
      this.onListening(url)
    } catch (error) {
      const { code, message } = error as RingspunError
      const isTaken = code === 'address-in-use'
      if (isFirst)
        log('warn', `the dashboard is unavailable${isTaken ? ' until the port is free' : ''}: ${message}`)
      if (!isTaken || this.isClosed) return
      this.retry = setTimeout(() => void this.open(port, false), retryMs)
      this.retry.unref()
    }
  }

  close(): void {
    this.isClosed = true
    clearTimeout(this.retry)
    void this.monitor?.close()
  }
}
