// The public exports of `ringspun/load`.

export type { Arrivals, Rate } from './arrivals.js'
export { runByTurns, runLoad } from './load.js'
export type { Kind, Latencies, Versions } from './measured.js'
export type { LoadOptions, OnRow, Phase } from './options.js'
export type { Check, EventReport, LoadReport, ProcessorTime, Row } from './report.js'
export type { ServiceLevelResult } from './service-level.js'
export type { Moment, Operation, Workload, WorkloadKind, WorkloadSettings } from './workload.js'
