// The metrics of replication between hosts. A cluster without a home has none of them.

import type { HomeStatus } from '../client/api/reports.js'
import type { Labels } from './exposition.js'
import { labelled, single } from './metric.js'
import type { Reading } from './reading.js'

const homeField = (name: string, help: string, field: keyof HomeStatus) =>
  single(name, help, ({ status }) => status.home?.[field] as number | boolean | undefined)

const homeSeconds = (name: string, help: string, field: 'oldestOwedMs' | 'behindMs' | 'clockSkewMs') =>
  single(name, help, ({ status: { home } }) => home && home[field] / 1000)

/** A gauge that is 1 for each distinct set of labels. */
function labelMetric(name: string, help: string, labels: string[], list: (home: HomeStatus) => Labels[]) {
  const distinct = (all: Labels[]) => [...new Map(all.map((each) => [JSON.stringify(each), each])).values()]
  const read = ({ status: { home } }: Reading) =>
    home && distinct(list(home)).map((each) => ({ labels: each, value: 1 }))
  return labelled(name, help, labels, read)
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
  homeField('ringspun_home_stored_bytes', "Size of the home's stream.", 'storedBytes'),
  homeField('ringspun_home_stored_entries', "Messages in the home's stream.", 'storedEntries'),
  homeField('ringspun_home_connected', '1 while the home is reachable, otherwise 0.', 'connected'),
  homeField('ringspun_home_ready', '1 while this host serves its replicated buckets, otherwise 0.', 'ready'),
  homeField(
    'ringspun_home_owed_keys',
    'Keys with local changes that are not replicated to the home yet.',
    'owedKeys',
  ),
  homeSeconds(
    'ringspun_home_oldest_owed_seconds',
    'Age of the oldest change that is not replicated to the home yet.',
    'oldestOwedMs',
  ),
  homeSeconds('ringspun_home_behind_seconds', 'Replication lag of this host behind the home.', 'behindMs'),
  homeSeconds('ringspun_home_clock_skew_seconds', "This host's clock minus the home's clock.", 'clockSkewMs'),
]
