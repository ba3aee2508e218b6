// The dashboard of `ringspun load --http`. It starts once the targets are open, and stops when the run ends.

import type { Cluster } from '../../client/api/api.js'
import { writeError } from '../../client/cluster/standard-error.js'
import type { LoadSource } from '../../lab/load/load-source.js'
import type { Row } from '../../lab/load/report.js'
import type { Target } from '../../lab/load/targets/connection.js'
import type { Monitor } from '../../monitor/http-server.js'
import { type Http, openMonitor } from '../serve/http.js'

export class LoadPage {
  private source: LoadSource | undefined
  private monitor: Monitor | undefined

  constructor(private readonly http: Http | undefined) {}

  async open(targets: readonly Target[]): Promise<void> {
    if (this.http === undefined) return
    const { LoadSource } = await import('../../lab/load/load-source.js')
    const names = targets.map(({ name }) => name)
    // The cast is safe, because the command opens all its clusters itself.
    const cluster = targets.find(({ address }) => address?.type === 'cluster')?.cluster as Cluster | undefined
    this.source = new LoadSource(`ringspun load, ${names.join(', ')}`, names, cluster)
    this.monitor = await openMonitor(this.http, this.source, (_level, text) => writeError(text))
  }

  show(target: number, row: Row): void {
    this.source?.add(target, row)
  }

  async close(): Promise<void> {
    await this.monitor?.close()
  }
}
