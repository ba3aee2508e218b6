// The public exports of `ringspun/load`.

export type { Arrivals, Rate } from './arrivals.js'
export type {
  CallCounts,
  Calls,
  CheckContext,
  CustomWorkload,
  OperationFunction,
  WeightedOperation,
  WorkloadContext,
} from './custom-workload.js'
export { runByTurns, runLoad } from './load.js'
export type { Kind, Latencies, Percentile, Versions } from './measured.js'
export type { LoadOptions, OnRow, Phase } from './options.js'
export type { Payload } from './payload.js'
export type {
  Breakdown,
  Check,
  EventPhase,
  EventReport,
  Invariant,
  LoadReport,
  MeasuredBucket,
  Outages,
  Outcome,
  OutcomeTimes,
  Persistence,
  ProcessorTime,
  Row,
  ServerReport,
  Step,
  Trial,
  Verdict,
} from './report.js'
export { searchRate } from './search.js'
export type { ServiceLevelResult } from './service-level.js'
export type { Moment, Operation, Workload, WorkloadKind, WorkloadSettings } from './workload.js'
