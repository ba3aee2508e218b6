// The core workloads A to F of the Yahoo! Cloud Serving Benchmark (Cooper et al., SoCC 2010). A record has 10
// fields of 100 bytes, and is read and written as a whole. Key names are not hashed, because no target here
// stores keys in order.

import { limits } from '../../../base/limits.js'
import {
  type Draw,
  discrete,
  exponential,
  hotSpot,
  latest,
  type Popularity,
  popularities,
  popularityDraw,
  uniform,
} from '../draws.js'
import type { Operation, Workload, WorkloadKind, WorkloadSettings } from '../workload.js'
import { keyParameters, readShare, sizes, typesOf, valueDraw } from './common.js'
import { keyNames } from './key-names.js'
import { choice, integer, type ValuesOf, workloadKind } from './parameters.js'

/** The weight of each operation type. */
interface Mix {
  readonly read?: number
  readonly update?: number
  readonly insert?: number
  readonly scan?: number
  readonly modify?: number
}

export const ycsbParameters = {
  reads: readShare(1),
  ...keyParameters('scrambled-zipf'),
  keys: choice('scrambled-zipf', [...popularities, 'latest'], 'key distribution'),
  size: sizes('1000'),
}

const withScans = { ...ycsbParameters, scan: integer(100, 1, limits.walkRowsMax, 'maximum entries per scan') }

const newestFirst = { ...ycsbParameters, keys: { ...ycsbParameters.keys, default: 'latest' as const } }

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

function kind(name: string, about: string, mix: Mix, table = ycsbParameters): WorkloadKind {
  const reads = readShare(((mix.read ?? 0) + (mix.scan ?? 0)) / 100)
  return workloadKind(
    name,
    about,
    { ...table, reads },
    (run, values: ValuesOf<typeof table> & { scan?: number }) => {
      const entries = uniform(run.random, values.scan ?? 1)
      return makeYcsb(run, mix, { ...values, scanLength: () => 1 + entries() })
    },
  )
}

/** Rescales a mix, keeping the proportions among its reads and among its writes. */
function withReadShare({ read = 0, scan = 0, update = 0, insert = 0, modify = 0 }: Mix, reads: number): Mix {
  const perRead = reads / (read + scan)
  const perWrite = (1 - reads) / (update + insert + modify)
  return {
    ...(read + scan === 0 ? { read: reads } : { read: read * perRead, scan: scan * perRead }),
    ...(update + insert + modify === 0
      ? { update: 1 - reads }
      : { update: update * perWrite, insert: insert * perWrite, modify: modify * perWrite }),
  }
}

interface YcsbSettings {
  /** Replaces the mix's share of reads, if the user has set this parameter. */
  readonly reads: number
  readonly keys: Popularity | 'latest'
  /**
   * For `hot-spot` and `exponential`: the fraction of the keys that are popular, and their share of draws.
   */
  readonly skew?: readonly [keys: number, draws: number]
  readonly exponent: number
  readonly size: string | Draw
  readonly scanLength: Draw
}

/** Ranks beyond the existing keys are drawn again, so the room for inserts must be bounded. */
const growthMax = 1000

/** Draws the index of an existing key. As in YCSB, only latest, exponential and zipfian choose inserts. */
function keyDraw(
  run: WorkloadSettings,
  mix: Mix,
  { keys, exponent, skew }: YcsbSettings,
  inserts: Inserts,
): Draw {
  const { random, requests } = run
  if (keys === 'latest') return latest(random, () => inserts.count, exponent)
  if (keys === 'hot-spot') return hotSpot(random, run.keys, skew?.[0], skew?.[1])
  if (keys === 'exponential') {
    const age = exponential(random, run.keys, skew?.[0], skew?.[1], () => inserts.count)
    return () => inserts.count - 1 - age()
  }
  if (keys !== 'scrambled-zipf' || !mix.insert) return popularityDraw(keys, random, run.keys, exponent, run)
  // Like YCSB, leave room for twice the expected inserts, so that the popular keys stay the same.
  const share = mix.insert / Object.values(mix).reduce((sum, weight) => sum + weight)
  const room =
    requests === undefined ? run.keys : Math.min(Math.floor(2 * requests * share), growthMax * run.keys)
  const draw = popularityDraw(keys, random, run.keys + room, exponent)
  return () => {
    let index = draw()
    // With a steep distribution, hardly any rank may belong to an existing key.
    for (let tries = 0; index >= inserts.count && tries < 10 * growthMax; tries++) index = draw()
    return index % inserts.count
  }
}

export function makeYcsb(run: WorkloadSettings, standard: Mix, settings: YcsbSettings): Workload {
  const { reads, size, scanLength } = settings
  const { random } = run
  const mix = run.parameters['reads'] === undefined ? standard : withReadShare(standard, reads)
  const nextValue = valueDraw(random, size)
  const nameOf = keyNames('user', run.keys)
  const inserts = new Inserts(run)
  const inserting = new Map<Operation, number>()
  const types = ['read', 'update', 'insert', 'scan', 'modify'] as const
  const drawType = discrete(
    random,
    types.map((type) => mix[type] ?? 0),
  )
  const existing = keyDraw(run, mix, settings, inserts)
  const drawKey = () => nameOf(inserts.nearestKnown(existing()))
  const { read = 0, update = 0, insert: inserted = 0, scan = 0, modify = 0 } = mix

  function insert(): Operation {
    const index = inserts.begin()
    const operation: Operation = { type: 'put', key: nameOf(index), value: nextValue() }
    inserting.set(operation, index)
    return operation
  }

  return {
    marks: true,
    bucket: { conflicts: 'last-write-wins' },
    operationTypes: typesOf({ get: read, put: update + inserted, scan, 'get-put': modify }),
    grows: inserted > 0,
    initial: (index) => ({ key: nameOf(index), value: nextValue() }),
    draw() {
      switch (types[drawType()]) {
        case 'update':
          return { type: 'put', key: drawKey(), value: nextValue() }
        case 'insert':
          return insert()
        case 'scan':
          return { type: 'scan', entries: scanLength() }
        case 'modify':
          return { type: 'get-put', key: drawKey(), change: nextValue }
        default:
          return { type: 'get', key: drawKey() }
      }
    },
    ...(inserted > 0 && { ended }),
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
  private begun = 0
  private written = 0
  /** The inserts that completed ahead of an earlier insert. */
  private readonly early = new Set<number>()

  constructor(private readonly run: WorkloadSettings) {}

  /** Starts an insert, and returns the index of the new key. */
  begin(): number {
    const { keys, client, clients } = this.run
    return keys + this.begun++ * clients + client
  }

  end(index: number): void {
    const { keys, client, clients } = this.run
    this.early.add((index - keys - client) / clients)
    while (this.early.delete(this.written)) this.written++
  }

  /** The number of keys, assuming that the other clients have inserted as many as this one. */
  get count(): number {
    return this.run.keys + this.written * this.run.clients
  }

  /** Replaces another client's insert, which may not be written yet, with this client's of the same round. */
  nearestKnown(index: number): number {
    const { keys, client, clients } = this.run
    return index < keys ? index : index - ((index - keys) % clients) + client
  }
}
