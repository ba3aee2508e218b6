// The metrics of replication between hosts. A cluster without a home has none of them.

import type { HomeStatus } from '../client/api/reports.js'
import type { Reading } from './reading.js'

function homeMetric(name: string, help: string, value: (home: HomeStatus) => number | undefined) {
  const read = ({ status: { home } }: Reading) => {
    const found = home && value(home)
    return found === undefined ? undefined : [{ value: found }]
  }
  return { type: 'gauge', name, help, labels: [], read } as const
}

type Labels = Readonly<Record<string, string>>

/** A gauge that is 1 for each distinct set of labels. */
function labelMetric(name: string, help: string, labels: string[], list: (home: HomeStatus) => Labels[]) {
  const distinct = (all: Labels[]) => [...new Map(all.map((each) => [JSON.stringify(each), each])).values()]
  const read = ({ status: { home } }: Reading) =>
    home && distinct(list(home)).map((each) => ({ labels: each, value: 1 }))
  return { type: 'gauge', name, help, labels, read } as const
}

export const homeMetrics = [
  labelMetric(
    'ringspun_home_info',
    'The names of the home and this host.',
    ['home', 'host'],
    ({ name, host }) => [{ home: name, host }],
  ),
  labelMetric(
    'ringspun_home_paused',
    '1 for each reason why calls are waiting or failing.',
    ['reason', 'bucket'],
    ({ pauses }) => pauses.map(({ reason, bucket = '' }) => ({ reason, bucket })),
  ),
  labelMetric(
    'ringspun_home_purge_held_back',
    '1 for a host that holds back a purge.',
    ['host'],
    ({ purgeHeldBackBy: host }) => (host === undefined ? [] : [{ host }]),
  ),
  homeMetric('ringspun_home_stored_bytes', "Size of the home's stream.", ({ storedBytes }) => storedBytes),
  homeMetric(
    'ringspun_home_stored_entries',
    "Messages in the home's stream.",
    ({ storedEntries }) => storedEntries,
  ),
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
