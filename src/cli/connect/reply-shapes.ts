// The shapes of the JSON reports that commands request from a server. The server may be another program or
// another version, so a report is checked before it is used. A shape names only the fields that are printed.

import { attempt } from '../../base/system/attempt.js'

export const unexpectedReply = 'the server is not ringspun, or it is an incompatible version'

type Check = (value: unknown) => boolean

const number: Check = (value) => typeof value === 'number'
const string: Check = (value) => typeof value === 'string'
const boolean: Check = (value) => typeof value === 'boolean'
const timestamp: Check = (value) => number(value) && !Number.isNaN(new Date(value as number).getTime())

function optional(check: Check): Check {
  return (value) => value === undefined || check(value)
}

function list(item: Check): Check {
  return (value) => Array.isArray(value) && value.every(item)
}

function dictionary(item: Check): Check {
  return (value) => typeof value === 'object' && value !== null && Object.values(value).every(item)
}

/** `numbers` names the numeric fields, separated by spaces. */
function record(numbers: string, others: Readonly<Record<string, Check>> = {}): Check {
  const numeric = (numbers.match(/\S+/g) ?? []).map((name): [string, Check] => [name, number])
  const fields = [...numeric, ...Object.entries(others)]
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    fields.every(([name, check]) => check((value as Record<string, unknown>)[name]))
}

const node = record(
  `node generation partitions objects bufferBytes dirtyBytes hints hintsLost queued puts gets replications
   fsyncs loopDelayMs compared mended reaped`,
  {
    state: string,
    complete: boolean,
    cacheDiskBytes: optional(number),
    listsAutomatic: optional(number),
    listsBuilding: optional(number),
    listsBuiltPercent: optional(number),
  },
)
const anything: Check = () => true
const summaries = list(
  record('keys', { name: string, memoryBytes: optional(number), properties: record('') }),
)
const key: Check = (value) => string(value) || record('', { $bytes: string })(value)
const violations = record('nodes hosts zones')
const plan = record('moved replicaMoves bytes balanceBefore balanceAfter', {
  violationsBefore: violations,
  violationsAfter: violations,
  nodes: list(record('node before after gained lost')),
})
const comparison = record('partitions missing listed differing damaged mended bytes messages ms', {
  equal: boolean,
  lost: number,
  keys: list(record('', { bucket: string, key: optional(string), hex: optional(string) })),
})
const transfer = record('partition place giver receiver objects bytes tries', {
  stage: string,
  reason: string,
})

const shapes: Readonly<Record<string, Check>> = {
  'RS.STATUS': record('n r w dw partitions epoch uptimeMs', {
    id: string,
    version: string,
    durability: string,
    nodes: list(node),
    dashboard: optional(string),
    home: optional(
      record('owedKeys oldestOwedMs behindMs clockSkewMs', {
        lastError: optional(string),
        storedBytes: optional(number),
        pauses: list(record('', { reason: string, message: string })),
      }),
    ),
    decisions: optional(list(record('times', { at: timestamp, by: string, text: string }))),
  }),
  'RS.QUEUES': record('', {
    queues: list(
      record('waiting active delayed waitingChildren completed failed', { bucket: string, name: string }),
    ),
    incomplete: optional(string),
  }),
  'RS.NODES': list(node),
  'RS.RING': record('epoch partitions copies', {
    hash: string,
    nodes: list(record('node owned replicas')),
    preferences: list(list(number)),
  }),
  'RS.PLAN': plan,
  'RS.COMMIT': plan,
  'RS.TRANSFERS': record('partitions moved bytes bytesPerSecond', {
    isChanging: boolean,
    // JSON writes a number that is not finite as null.
    etaMs: optional((value) => value === null || number(value)),
    transfers: list(transfer),
  }),
  'RS.HINTS': list(record('keeper owner count bytes ageMs', { paused: boolean })),
  'RS.VERIFY': comparison,
  'RS.REPAIR': comparison,
  'RS.BUCKETS': record('', { buckets: summaries, caches: summaries }),
  'RS.KEYS': record('', { keys: list(key), namespaces: list(string), cursor: optional(string) }),
  'RS.VALUE': record('', { values: list(anything), expiresAt: optional(string), state: optional(string) }),
  'RS.EXPLAIN': record('', { text: string }),
  'RS.IMPORT': record('written replaced expired reduced', { faults: list(record('at', { reason: string })) }),
  'RS.IMPORT rules': record('valueBytesMax objectBytesMax', {
    conflicts: string,
    isExactByDefault: optional(boolean),
    allowsDataTypes: boolean,
    allowsCounters: optional(boolean),
    indexes: optional(dictionary(list(string))),
  }),
  'RS.FIGURES': record('', {
    title: string,
    notices: list(string),
    tiles: list(record('', { label: string, value: string })),
    tables: list(record('', { columns: list(string), rows: list(record('', { cells: list(string) })) })),
  }),
}

/** Parses the reply to a command. Returns undefined unless it is the report that ringspun sends for it. */
export function parseReport(command: string, reply: unknown): unknown {
  if (!Buffer.isBuffer(reply)) return undefined
  const report: unknown = attempt(() => JSON.parse(reply.toString()))
  return (shapes[command] ?? record(''))(report) ? report : undefined
}
