// The table of the workloads that a plan can name.

import { seededRandom } from '../../../../dist/base/random.js'
import { type WorkloadName, workloadNames } from '../plan.js'
import { BucketWorkload } from './bucket.js'
import { CacheWorkload } from './cache.js'
import { boundedCounterModel, mapModel, setModel } from './collection-models.js'
import { CounterWorkload } from './counters.js'
import { entryModel } from './entry-model.js'
import { ExactWorkload } from './exact.js'
import { LedgerWorkload } from './ledger.js'
import { ListWorkload } from './lists.js'
import { LockWorkload } from './locks.js'
import { MessageWorkload } from './messages.js'
import { ModelWorkload } from './model.js'
import { OperatorWorkload } from './operator.js'
import type { Workload, WorkloadContext } from './workload.js'

const workloads: Record<WorkloadName, (context: WorkloadContext) => Workload> = {
  cache: (context) => new CacheWorkload(context, 'process'),
  'kept-cache': (context) => new CacheWorkload(context, 'restart'),
  'last-write-wins': (context) => new BucketWorkload(context, 'last-write-wins'),
  siblings: (context) => new BucketWorkload(context, 'siblings'),
  exact: (context) => new ExactWorkload(context),
  lists: (context) => new ListWorkload(context),
  counters: (context) => new CounterWorkload(context),
  locks: (context) => new LockWorkload(context),
  'changing-bucket': (context) => new BucketWorkload(context, 'changing'),
  entries: (context) => new ModelWorkload(context, entryModel),
  maps: (context) => new ModelWorkload(context, mapModel),
  sets: (context) => new ModelWorkload(context, setModel),
  'bounded-counters': (context) => new ModelWorkload(context, boundedCounterModel),
  ledger: (context) => new LedgerWorkload(context),
  messages: (context) => new MessageWorkload(context),
  operator: (context) => new OperatorWorkload(context),
}

export function createWorkload(name: WorkloadName, run: Omit<WorkloadContext, 'space' | 'random'>): Workload {
  const random = seededRandom(run.plan.seed, 100 + workloadNames.indexOf(name))
  return workloads[name]({ ...run, space: name, random })
}
