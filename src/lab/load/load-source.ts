// The dashboard's data source during a load run. It shows the throughput and latencies that the clients
// measure, followed by the cluster's own metrics if the cluster runs in this process.

import type { Cluster } from '../../client/api/api.js'
import { ClusterSource } from '../../monitor/cluster-source.js'
import type { Family } from '../../monitor/exposition.js'
import { count, duration } from '../../monitor/format-number.js'
import type { MonitorSource, Panel, Sample } from '../../monitor/source.js'
import type { Row } from './report.js'

/** Targets are measured in turns, so a row older than this belongs to an earlier turn. */
const rowMsMax = 2_500

class TargetRows {
  operations = 0
  failed = 0
  private row: Row | undefined
  private at = 0

  constructor(readonly name: string) {}

  add(row: Row): void {
    this.row = row
    this.at = performance.now()
    this.operations += row.operations
    this.failed += row.failed
  }

  get present(): Row | undefined {
    return performance.now() - this.at < rowMsMax ? this.row : undefined
  }
}

/** Appends a number to duplicate names, because Prometheus rejects two samples with the same labels. */
function distinct(names: readonly string[]): string[] {
  const taken = new Set<string>()
  return names.map((name) => {
    let own = name
    for (let number = 2; taken.has(own); number++) own = `${name} (${number})`
    taken.add(own)
    return own
  })
}

function panelsOf(targets: readonly string[]): Panel[] {
  const isOne = targets.length === 1
  return [
    {
      title: 'Load',
      about: 'Operations completed by the load generator.',
      unit: 'per second',
      lines: isOne ? ['operations'] : targets,
    },
    {
      title: 'Latency under load',
      about: isOne
        ? 'Latency percentiles, as the load generator measures them.'
        : 'The p99 latency of each target.',
      unit: 'ms',
      scale: 'log',
      lines: isOne ? ['p50', 'p99', 'p99.9'] : targets,
    },
  ]
}

export class LoadSource implements MonitorSource {
  readonly panels: readonly Panel[]
  private readonly targets: readonly TargetRows[]
  private readonly cluster: ClusterSource | undefined

  /** `cluster` is the cluster of one of the targets, if this process opened it. */
  constructor(
    readonly title: string,
    targets: readonly string[],
    cluster: Cluster | undefined,
  ) {
    const names = distinct(targets)
    this.targets = names.map((name) => new TargetRows(name))
    this.cluster = cluster && new ClusterSource(title, cluster)
    this.panels = [...panelsOf(names), ...(this.cluster?.panels ?? [])]
  }

  /** Records one measured second of the run. */
  add(target: number, row: Row): void {
    this.targets[target]?.add(row)
  }

  sample(): Sample {
    const rows = this.targets.map(({ present }) => present)
    const running = rows.find((row) => row !== undefined)
    const latencies =
      rows.length === 1
        ? [running?.latencies.p50, running?.latencies.p99, running?.latencies.p999]
        : rows.map((row) => row?.latencies.p99)
    const failed = this.targets.reduce((sum, target) => sum + target.failed, 0)
    const below = this.cluster?.sample()
    return {
      tables: [],
      notices: [],
      events: [],
      ...below,
      values: [
        ...rows.map((row) => row?.perSecond ?? null),
        // A second without a successful operation has no latency, and a logarithmic axis cannot show 0.
        ...latencies.map((ms) => ms || null),
        ...(below?.values ?? []),
      ],
      tiles: [
        {
          label: 'Load per second',
          value: count(running?.perSecond ?? 0),
          about: 'successful operations',
        },
        {
          label: 'Latency, p99',
          value: duration(running?.latencies.p99 || undefined),
          about: 'of successes in the last second',
        },
        {
          label: 'Failed operations',
          value: count(failed),
          about: 'since the run started',
          isAlarming: failed > 0,
        },
        ...(below?.tiles ?? []),
      ],
    }
  }

  metrics(): Family[] {
    const ofTargets = (name: string, help: string, value: (target: TargetRows) => number): Family => ({
      ...{ name, help, type: 'counter' },
      samples: this.targets.map((target) => ({ labels: { target: target.name }, value: value(target) })),
    })
    return [
      ofTargets(
        'ringspun_load_operations_total',
        'Operations completed by the load generator.',
        ({ operations }) => operations,
      ),
      ofTargets(
        'ringspun_load_failed_total',
        'Operations of the load generator that failed.',
        ({ failed }) => failed,
      ),
      ...(this.cluster?.metrics() ?? []),
    ]
  }
}
