// Parameters of a workload: each has a default, a range and a line of about. Values come typed from a program, or as text from the
// command line (`--workload cart:robots=0.01`). A wrong name or value is
// refused.

import { closest } from '../../../base/closest.js'
import { RingspunError } from '../../../base/errors.js'
import type { Random } from '../../../base/random.js'
import { describe } from '../../../client/keys.js'
import type { Workload, WorkloadKind, WorkloadSettings } from '../workload.js'

interface Parameter<T> {
  readonly default: T
  /** One line. */
  readonly about: string
  /** What a value must be, for the message. */
  readonly expects: string
  /** Undefined: `given` is no such value. */
  read(given: unknown): T | undefined
}

type ParameterTable = Readonly<Record<string, Parameter<unknown>>>

/** The values of a table of parameters. */
export type ValuesOf<S extends ParameterTable> = {
  readonly [Name in keyof S]: S[Name] extends Parameter<infer T> ? T : never
}

type Given = Readonly<Record<string, unknown>>

function numberOf(given: unknown): number {
  if (typeof given === 'string' && given.trim() !== '') return Number(given)
  return typeof given === 'number' ? given : Number.NaN
}

export function integer(preset: number, min: number, max: number, about: string): Parameter<number> {
  const read = (given: unknown) => {
    const value = numberOf(given)
    return Number.isInteger(value) && value >= min && value <= max ? value : undefined
  }
  return { default: preset, about, expects: `an integer from ${min} to ${max}`, read }
}

export function decimal(preset: number, min: number, max: number, about: string): Parameter<number> {
  const read = (given: unknown) => {
    const value = numberOf(given)
    return value >= min && value <= max ? value : undefined
  }
  return { default: preset, about, expects: `a number from ${min} to ${max}`, read }
}

export function choice<T extends string>(preset: T, choices: readonly T[], about: string): Parameter<T> {
  const read = (given: unknown) => choices.find((each) => each === given)
  const all = choices.join(', ')
  return { default: preset, about: `${about}: ${all}`, expects: `one of ${all}`, read }
}

/** `expects` says what the text names. */
export function text(preset: string, expects: string, about: string): Parameter<string> {
  const read = (given: unknown) => (typeof given === 'string' && given !== '' ? given : undefined)
  return { default: preset, about, expects, read }
}

/** The values given, and the defaults of the others. */
function readParameters<S extends ParameterTable>(workload: string, table: S, given: Given): ValuesOf<S> {
  const values: Record<string, unknown> = {}
  for (const [name, parameter] of Object.entries(table)) values[name] = parameter.default
  for (const [name, value] of Object.entries(given)) {
    const parameter = Object.hasOwn(table, name) ? table[name] : undefined
    if (parameter === undefined) throw unknownParameter(workload, name, Object.keys(table))
    if (value === undefined) continue
    const read = parameter.read(value)
    if (read === undefined) {
      const reason = `${name} of workload ${workload} must be ${parameter.expects}, got ${describe(value)}`
      throw new RingspunError('option-invalid', reason, { option: name })
    }
    values[name] = read
  }
  return values as ValuesOf<S>
}

function unknownParameter(workload: string, name: string, known: readonly string[]): RingspunError {
  const shown = name.slice(0, 40)
  const near = closest(shown, known)
  const all = known.length === 0 ? 'it has none' : `its parameters are ${known.join(', ')}`
  const remedy = near === undefined ? all : `did you mean ${near}?`
  const reason = `workload ${workload} has no parameter ${JSON.stringify(shown)}: ${remedy}`
  return new RingspunError('option-unknown', reason, { option: shown })
}

/** Each with its meaning and default, for the help. */
function parameterLines(table: ParameterTable): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(table).map(([name, parameter]) => [
      name,
      parameter.default === '' ? parameter.about : `${parameter.about} (default ${parameter.default})`,
    ]),
  )
}

// Values to write, without the cost of making them: each is a part of one block of random bytes, which do not compress. The
// generator marks copies, so the block stays as it is.

/** The generator marks values of so many bytes or more, and finds them again after the run. */
export const valueBytesMin = 16

const blockBytes = 1024 * 1024
/** Places of the block at which values of one size begin, so that values in one page of a store differ. */
const places = 16
/** Views of larger values are made anew: next to the copying of the value, a view costs nothing. */
const keptBytesMax = 4096

export class Values {
  private readonly random: Random
  private block: Uint8Array = new Uint8Array(0)
  /** By size: one view for each place. */
  private readonly views = new Array<Uint8Array[] | undefined>(keptBytesMax + 1)
  private turn = 0

  constructor(random: Random) {
    this.random = random
  }

  /** A value of so many bytes. */
  next(bytes: number): Uint8Array {
    this.turn = (this.turn + 1) % places
    if (bytes > keptBytesMax) return this.viewAt(this.turn, bytes)
    let views = this.views[bytes]
    if (views === undefined) {
      views = Array.from({ length: places }, (_, place) => this.viewAt(place, bytes))
      this.views[bytes] = views
    }
    return views[this.turn] as Uint8Array
  }

  private viewAt(place: number, bytes: number): Uint8Array {
    const step = Math.floor(blockBytes / places)
    if (this.block.length < blockBytes + bytes) this.block = this.randomBlock(blockBytes + 2 * bytes)
    return this.block.subarray(place * step, place * step + bytes)
  }

  private randomBlock(bytes: number): Uint8Array {
    const words = new Uint32Array(Math.ceil(bytes / 4))
    for (let i = 0; i < words.length; i++) words[i] = this.random() * 0x1_0000_0000
    return new Uint8Array(words.buffer)
  }
}

// Names of keys by their index. A name that was made once is kept, because stores and maps hash a known string faster.

/** Names that are kept, at most: those of the lowest indexes. */
const keptMax = 1024 * 1024

/** `items`: how many keys there are, about. */
export function keptNames(items: number, make: (index: number) => string): (index: number) => string {
  const names = new Array<string | undefined>(Math.min(items, keptMax))
  return (index) => {
    if (index >= names.length) return make(index)
    const known = names[index]
    if (known !== undefined) return known
    const name = make(index)
    names[index] = name
    return name
  }
}

export function keyNames(prefix: string, items: number): (index: number) => string {
  return keptNames(items, (index) => prefix + index)
}

// Makes a kind of workload of its parameters and a function that gets their values.

/** `name` is for messages. Wrong parameters are refused when the workload is made. */
export function workloadKind<P extends ParameterTable>(
  name: string,
  about: string,
  parameters: P,
  make: (run: WorkloadSettings, values: ValuesOf<P>) => Workload | Promise<Workload>,
): WorkloadKind {
  return {
    about,
    parameters: parameterLines(parameters),
    make: (run) => make(run, readParameters(name, parameters, run.parameters)),
  }
}
