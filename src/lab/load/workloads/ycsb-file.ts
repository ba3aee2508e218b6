// Reads a workload file of YCSB, which is a Java properties file for its CoreWorkload. Missing properties
// have YCSB's defaults, and workload parameters override the file, like YCSB's `-p`.
//
// Invariant: every property is honored, refused, or named in the run's note as having no effect.

import { readFileSync, statSync } from 'node:fs'
import { limits } from '../../../base/limits.js'
import type { Random } from '../../../base/random.js'
import { attempt } from '../../../base/system/attempt.js'
import { decodeText } from '../../../tables/text.js'
import { perSecondMax } from '../arrivals.js'
import { type Draw, uniform, zipf } from '../draws.js'
import { optionError } from '../option-error.js'
import type { Workload, WorkloadKind, WorkloadSettings } from '../workload.js'
import { choice, decimal, integer, parameterLines, readParameters, type ValuesOf } from './parameters.js'
import { makeYcsb, ycsbParameters } from './ycsb.js'

const distributions = {
  uniform: 'uniform',
  zipfian: 'scrambled-zipf',
  latest: 'latest',
  hotspot: 'hot-spot',
  sequential: 'sequential',
  exponential: 'exponential',
} as const

const proportion = (preset: number) => decimal(preset, 0, 1e9, 'weight of the operation')

const properties = {
  recordcount: integer(0, 0, 100_000_000, 'number of keys'),
  operationcount: integer(0, 0, Number.MAX_SAFE_INTEGER, 'number of requests'),
  maxexecutiontime: integer(0, 0, 86_400, 'time limit in seconds'),
  threadcount: integer(0, 0, 65_536, 'operations in flight'),
  target: integer(0, 0, perSecondMax, 'operations per second'),
  readproportion: proportion(0.95),
  updateproportion: proportion(0.05),
  insertproportion: proportion(0),
  scanproportion: proportion(0),
  readmodifywriteproportion: proportion(0),
  requestdistribution: choice(
    'uniform',
    Object.keys(distributions) as (keyof typeof distributions)[],
    'key distribution',
  ),
  hotspotdatafraction: decimal(0.2, 0, 1, 'share of the keys that are hot'),
  hotspotopnfraction: decimal(0.8, 0, 1, 'share of the requests for hot keys'),
  'exponential.percentile': decimal(95, 1, 99.9999, 'percentage of the requests for popular keys'),
  'exponential.frac': decimal(0.8571428571, 0, 1, 'share of the keys that are popular'),
  fieldcount: integer(10, 1, 10_000, 'fields per record'),
  fieldlength: integer(100, 1, limits.valueBytesMaxDefault, 'maximum bytes per field'),
  minfieldlength: integer(1, 1, limits.valueBytesMaxDefault, 'minimum bytes per field'),
  fieldlengthdistribution: choice('constant', ['constant', 'uniform', 'zipfian'], 'field lengths'),
  minscanlength: integer(1, 1, 1_000_000, 'minimum entries per scan'),
  maxscanlength: integer(1000, 1, 1_000_000, 'maximum entries per scan'),
  scanlengthdistribution: choice('uniform', ['uniform', 'zipfian'], 'scan lengths'),
}

const table = { ...properties, ...ycsbParameters }
type Settings = ValuesOf<typeof table>

/** The generator always behaves as if these properties were true. */
const alwaysTrue = ['readallfields', 'writeallfields', 'dataintegrity']
const fileBytesMax = 1024 * 1024

export interface YcsbFile {
  readonly kind: WorkloadKind
  /** In the properties that describe the run, 0 means that the file does not set them. */
  readonly settings: Settings
}

/** Returns undefined if `path` is not a readable YCSB workload file. */
export function readYcsbFile(path: string, parameters: WorkloadSettings['parameters']): YcsbFile | undefined {
  const { workload, ...found } = parseProperties(textOf(path))
  const entries = Object.entries(found)
  const known = entries.filter(([name]) => Object.hasOwn(properties, name))
  if (workload === undefined && known.length === 0) return undefined
  const refuse = (reason: string) => optionError('workload', `${path}: ${reason}`)
  // go-ycsb calls it `core`.
  if (workload !== undefined && !/^core$|(^|\.)CoreWorkload$/.test(workload))
    throw refuse(`only YCSB's CoreWorkload is supported, got ${workload}`)
  const given = Object.entries(parameters)
  const isFixed = ([name]: readonly [string, unknown]) => alwaysTrue.includes(name)
  const settings = readParameters(
    path,
    table,
    Object.fromEntries([...known, ...given.filter((each) => !isFixed(each))]),
  )
  const contradiction = contradictionIn(settings)
  if (contradiction !== undefined) throw refuse(contradiction)
  const ignored = [...new Map([...entries, ...given.filter(isFixed)])]
    .filter(
      ([name, value]) => !Object.hasOwn(properties, name) && !(alwaysTrue.includes(name) && value === 'true'),
    )
    .map(([name]) => name)
  const note = `${path}: these properties have no effect: ${ignored.join(', ')}`
  const make = (run: WorkloadSettings) => ({
    ...makeWorkload(run, settings),
    ...(ignored.length > 0 && { note }),
  })
  return { kind: { about: 'a YCSB workload file', parameters: parameterLines(table), make }, settings }
}

/** Returns '' for a module or an unreadable file. Loading the path as a module then reports any error. */
function textOf(path: string): string {
  if (/\.[cm]?[jt]s$/.test(path)) return ''
  const stats = attempt(() => statSync(path))
  if (!stats?.isFile() || stats.size > fileBytesMax) return ''
  const bytes = attempt(() => readFileSync(path))
  const text = bytes === undefined ? '' : decodeText(bytes)
  if (text.includes('\0'))
    throw optionError('workload', `${path} contains a zero byte: save it as UTF-8 text`)
  return text
}

/** A name is followed by `=`, `:` or a space. A backslash at the end of a line continues that line. */
function parseProperties(text: string): Record<string, string> {
  const lines = text
    .split(/\r\n?|\n/)
    .map((line) => line.trim())
    .filter((line) => !/^[#!]/.test(line))
  const pairs = lines
    .join('\n')
    .replace(/\\[\\\n]/g, (pair) => (pair === '\\\n' ? '' : pair))
    .matchAll(/^([^\s=:]+)[ \t]*[=:]?[ \t]*(.*)$/gm)
  return Object.fromEntries([...pairs].map(([, name, value]) => [name, value]))
}

function mixOf(settings: Settings) {
  return {
    read: settings.readproportion,
    update: settings.updateproportion,
    insert: settings.insertproportion,
    scan: settings.scanproportion,
    modify: settings.readmodifywriteproportion,
  }
}

function contradictionIn(settings: Settings): string | undefined {
  if (Object.values(mixOf(settings)).every((weight) => weight === 0)) return 'all proportions are 0'
  if (settings.minscanlength > settings.maxscanlength) return 'minscanlength is greater than maxscanlength'
  if (settings.minfieldlength > settings.fieldlength) return 'minfieldlength is greater than fieldlength'
  if (settings.fieldcount * settings.fieldlength <= limits.valueBytesMaxDefault) return undefined
  return `fieldcount times fieldlength must be at most ${limits.valueBytesMaxDefault} bytes`
}

function lengthDraw(random: Random, distribution: string, min: number, max: number): Draw {
  const above =
    distribution === 'zipfian' ? zipf(random, max - min + 1, 0.99) : uniform(random, max - min + 1)
  return () => min + above()
}

function recordSizeDraw(random: Random, settings: Settings): Draw {
  const { fieldcount, fieldlength, minfieldlength, fieldlengthdistribution } = settings
  if (fieldlengthdistribution === 'constant') return () => fieldcount * fieldlength
  const field = lengthDraw(random, fieldlengthdistribution, minfieldlength, fieldlength)
  return () => {
    let bytes = 0
    for (let i = 0; i < fieldcount; i++) bytes += field()
    return bytes
  }
}

function makeWorkload(run: WorkloadSettings, settings: Settings): Workload {
  const { random, parameters } = run
  const keys = parameters['keys'] === undefined ? distributions[settings.requestdistribution] : settings.keys
  return makeYcsb(run, mixOf(settings), {
    ...settings,
    keys,
    skew:
      keys === 'hot-spot'
        ? [settings.hotspotdatafraction, settings.hotspotopnfraction]
        : [settings['exponential.frac'], settings['exponential.percentile'] / 100],
    size: parameters['size'] === undefined ? recordSizeDraw(random, settings) : settings.size,
    scanLength: lengthDraw(
      random,
      settings.scanlengthdistribution,
      settings.minscanlength,
      settings.maxscanlength,
    ),
  })
}
