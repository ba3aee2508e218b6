// The parameters that every built-in workload has: the share of reads, the key distribution and the value
// sizes. Each workload chooses its own defaults.

import { limits } from '../../../base/limits.js'
import type { Random } from '../../../base/random.js'
import { type Draw, discrete, type Popularity, popularities } from '../draws.js'
import { optionError } from '../option-error.js'
import type { Moment, Operation, Workload, WorkloadSettings } from '../workload.js'
import { keyNames } from './key-names.js'
import { choice, decimal, type Parameter } from './parameters.js'
import { Values } from './values.js'

interface SizeRange {
  readonly min: number
  readonly max: number
  readonly weight: number
}

/** Parses `1000`, `100..4000` or `100:9/1000..4000:1`. Returns undefined for anything else. */
function parseSizes(text: string): readonly SizeRange[] | undefined {
  const ranges = text.split('/').map((part) => {
    const [, min, max = min, weight = 1] = /^([^:]+?)(?:\.\.([^:]+))?(?::([\d.]{1,12}))?$/.exec(part) ?? []
    return { min: Number(min), max: Number(max), weight: Number(weight) }
  })
  const isSize = (size: number) => Number.isInteger(size) && size >= 1 && size <= limits.valueBytesMaxDefault
  const isValid = ranges.every(
    ({ min, max, weight }) => isSize(min) && isSize(max) && min <= max && weight > 0,
  )
  return isValid ? ranges : undefined
}

/** A parameter for value sizes. The default '' leaves the sizes to the workload. */
export function sizes(preset: string, about = 'value size in bytes'): Parameter<string> {
  return {
    default: preset,
    about: `${about}: N, MIN..MAX or N:WEIGHT/N:WEIGHT`,
    expects: `a size from 1 to ${limits.valueBytesMaxDefault}, a range such as 100..4000, or weighted sizes such as 100:9/4000:1`,
    read: (given) => (parseSizes(String(given)) === undefined ? undefined : String(given)),
  }
}

/** `size` is the value of a `sizes` parameter. A fixed size consumes no random numbers. */
export function sizeDraw(random: Random, size: string): Draw {
  const ranges = parseSizes(size) as readonly SizeRange[]
  const pick =
    ranges.length === 1
      ? () => 0
      : discrete(
          random,
          ranges.map(({ weight }) => weight),
        )
  return () => {
    const { min, max } = ranges[pick()] as SizeRange
    return min === max ? min : min + Math.floor(random() * (max - min + 1))
  }
}

export function valueDraw(random: Random, size: string | Draw): () => Uint8Array {
  const values = new Values(random)
  const bytes = typeof size === 'string' ? sizeDraw(random, size) : size
  return () => values.next(bytes())
}

export function readShare(preset: number, about = 'share of reads'): Parameter<number> {
  return decimal(preset, 0, 1, about)
}

export function keyParameters(preset: Popularity, about = 'key distribution') {
  return {
    keys: choice(preset, popularities, about),
    exponent: decimal(0.99, 0, 10, "exponent of Zipf's law"),
  }
}

/** Returns the share of writes for a workload that accepts it either as `reads` or as `writes`. */
function writeShare({ parameters }: WorkloadSettings, reads: number, writes: number): number {
  if (parameters['reads'] === undefined) return writes
  if (parameters['writes'] === undefined) return 1 - reads
  const reason = 'the workload parameters reads and writes set the same ratio: give only one of them'
  throw optionError('reads', reason)
}

/** Returns the operation types whose weight is above 0. */
export function typesOf(weights: Partial<Record<Operation['type'], number>>): Operation['type'][] {
  return Object.entries(weights).flatMap(([type, weight]) => (weight > 0 ? (type as Operation['type']) : []))
}

/** A last-write-wins workload of gets and puts on the initial keys. `drawKey` chooses a key's index. */
export function getsAndPuts(
  run: WorkloadSettings,
  prefix: string,
  values: { readonly reads: number; readonly writes: number; readonly size: string; readonly ttl?: number },
  drawKey: (moment: Moment) => number,
): Workload {
  const writes = writeShare(run, values.reads, values.writes)
  const nextValue = valueDraw(run.random, values.size)
  const nameOf = keyNames(prefix, run.keys)
  const { ttl } = values
  return {
    marks: true,
    bucket: { conflicts: 'last-write-wins' },
    operationTypes: typesOf({ get: 1 - writes, put: writes }),
    initial: (index) => ({ key: nameOf(index), value: nextValue() }),
    draw(moment) {
      const key = nameOf(drawKey(moment))
      if (run.random() >= writes) return { type: 'get', key }
      const value = nextValue()
      return ttl ? { type: 'put', key, value, ttl } : { type: 'put', key, value }
    },
  }
}
