// The metrics of replication between hosts. A cluster without a home has none of them.

import type { HomeStatus } from '../client/api/reports.js'
import type { Reading } from './reading.js'

function homeMetric(name: string, help: string, value: (home: HomeStatus) => number) {
  const read = ({ status: { home } }: Reading) => home && [{ value: value(home) }]
  return { type: 'gauge', name, help, labels: [], read } as const
}

export const homeMetrics = [
  homeMetric('ringspun_home_connected', '1 while the home is reachable, otherwise 0.', ({ connected }) =>
    Number(connected),
  ),
  homeMetric(
    'ringspun_home_ready',
    '1 while this host serves its replicated buckets, otherwise 0.',
    ({ ready }) => (ready ? 1 : 0),
  ),
  homeMetric(
    'ringspun_home_owed_keys',
    'Keys with local changes that are not replicated to the home yet.',
    ({ owedKeys }) => owedKeys,
  ),
  homeMetric(
    'ringspun_home_oldest_owed_seconds',
    'Age of the oldest change that is not replicated to the home yet.',
    ({ oldestOwedMs }) => oldestOwedMs / 1000,
  ),
  homeMetric(
    'ringspun_home_behind_seconds',
    'Replication lag of this host behind the home.',
    ({ behindMs }) => behindMs / 1000,
  ),
  homeMetric(
    'ringspun_home_clock_skew_seconds',
    "This host's clock minus the home's clock.",
    ({ clockSkewMs }) => clockSkewMs / 1000,
  ),
]
