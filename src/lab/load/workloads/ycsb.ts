// The core workloads A to F of the Yahoo! Cloud Serving Benchmark (Cooper et al., SoCC 2010). A record has 10
// fields of 100 bytes, and is read and written as a whole. Key names are not hashed, because no target here
// stores keys in order.

import { limits } from '../../../base/limits.js'
import { type Draw, discrete, latest, popularities, popularityDraw, uniform } from '../draws.js'
import type { Operation, Workload, WorkloadKind, WorkloadSettings } from '../workload.js'
import {
  choice,
  decimal,
  integer,
  keyNames,
  Values,
  type ValuesOf,
  valueBytesMin,
  workloadKind,
} from './parameters.js'

/** The percentage of each operation type. */
interface Mix {
  readonly read?: number
  readonly update?: number
  readonly insert?: number
  readonly scan?: number
  readonly modify?: number
}

const parameters = {
  size: integer(1000, valueBytesMin, limits.valueBytesMaxDefault, 'value size in bytes'),
  keys: choice('scrambled-zipf', [...popularities, 'latest'], 'key distribution'),
  exponent: decimal(0.99, 0, 10, "exponent of Zipf's law"),
}

const withScans = { ...parameters, scan: integer(100, 1, limits.walkRowsMax, 'maximum entries per scan') }

const newestFirst = { ...parameters, keys: { ...parameters.keys, default: 'latest' as const } }

export const ycsb = {
  'ycsb-a': kind('ycsb-a', 'half reads, half updates: a session store', { read: 50, update: 50 }),
  'ycsb-b': kind('ycsb-b', '95 % reads, 5 % updates: photo tags', { read: 95, update: 5 }),
  'ycsb-c': kind('ycsb-c', 'only reads: a profile cache', { read: 100 }),
  'ycsb-d': kind('ycsb-d', '95 % reads of new keys, 5 % inserts: news', { read: 95, insert: 5 }, newestFirst),
  'ycsb-e': kind('ycsb-e', '95 % scans, 5 % inserts: forum threads', { scan: 95, insert: 5 }, withScans),
  'ycsb-f': kind('ycsb-f', 'half reads, half read-modify-writes: user records', {
    read: 50,
    modify: 50,
  }),
}

function kind(name: string, about: string, mix: Mix, table: typeof parameters = parameters): WorkloadKind {
  return workloadKind(name, about, table, (run, values) => make(run, mix, values))
}

function make(
  run: WorkloadSettings,
  mix: Mix,
  { size, keys, exponent, scan = 1 }: ValuesOf<typeof parameters> & { readonly scan?: number },
): Workload {
  const { random } = run
  const values = new Values(random)
  const nameOf = keyNames('user', run.keys)
  const inserts = new Inserts(run)
  const inserting = new Map<Operation, number>()
  const types = ['read', 'update', 'insert', 'scan', 'modify'] as const
  const drawType = discrete(
    random,
    types.map((type) => mix[type] ?? 0),
  )
  const existing: Draw =
    keys === 'latest'
      ? latest(random, () => inserts.count, exponent)
      : popularityDraw(keys, random, run.keys, exponent)
  const entries = uniform(random, scan)
  const drawKey = () => nameOf(inserts.indexAt(existing()))
  const change = () => values.next(size)

  function insert(): Operation {
    const index = inserts.begin()
    const operation: Operation = { type: 'put', key: nameOf(index), value: values.next(size) }
    inserting.set(operation, index)
    return operation
  }

  return {
    marks: true,
    bucket: { conflicts: 'last-write-wins' },
    initial: (index) => ({ key: nameOf(index), value: values.next(size) }),
    draw() {
      switch (types[drawType()]) {
        case 'update':
          return { type: 'put', key: drawKey(), value: values.next(size) }
        case 'insert':
          return insert()
        case 'scan':
          return { type: 'scan', entries: 1 + entries() }
        case 'modify':
          return { type: 'update', key: drawKey(), change }
        default:
          return { type: 'get', key: drawKey() }
      }
    },
    ...(mix.insert !== undefined && { ended }),
  }

  function ended(operation: Operation): void {
    const index = inserting.get(operation)
    if (index === undefined) return
    inserting.delete(operation)
    inserts.end(index)
  }
}

// Tracks the keys that a client thread inserts during the run. A key counts as existing once it and all
// earlier keys are written.
//
// The initial keys have the indexes 0 <= index < keys. Later indexes are assigned to the clients round-robin.

class Inserts {
  private readonly run: WorkloadSettings
  private begun = 0
  private written = 0
  /** The inserts that completed ahead of an earlier insert. */
  private readonly early = new Set<number>()

  constructor(run: WorkloadSettings) {
    this.run = run
  }

  /** Starts an insert, and returns the index of the new key. */
  begin(): number {
    return this.indexAt(this.run.keys + this.begun++)
  }

  end(index: number): void {
    const { keys, client, clients } = this.run
    this.early.add((index - keys - client) / clients)
    while (this.early.delete(this.written)) this.written++
  }

  /** The number of keys that exist for this client: all initial keys, and the keys that it inserted. */
  get count(): number {
    return this.run.keys + this.written
  }

  /** Returns the index of the key at this position in the client's insertion order. */
  indexAt(place: number): number {
    const { keys, client, clients } = this.run
    return place < keys ? place : keys + (place - keys) * clients + client
  }
}
