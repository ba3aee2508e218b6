// Declares and validates workload parameters. Each has a default, a range and a one-line description. Values
// arrive typed from a program, or as strings from the command line (`--workload cart:robots=0.01`). An
// unknown name or an invalid value is rejected.

import { closest } from '../../../base/closest.js'
import { RingspunError } from '../../../base/errors.js'
import { describe } from '../../../client/arguments/keys.js'
import { optionError } from '../option-error.js'
import type { Workload, WorkloadKind, WorkloadSettings } from '../workload.js'

export interface Parameter<T> {
  readonly default: T
  /** A one-line description. */
  readonly about: string
  /** Describes the valid values, for error messages. */
  readonly expects: string
  /** Returns the parsed value, or undefined if `given` is invalid. */
  read(given: unknown): T | undefined
}

type ParameterTable = Readonly<Record<string, Parameter<unknown>>>

/** The parsed values of a parameter table. */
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

/** A string parameter. `expects` describes its meaning, for error messages. */
export function text(preset: string, expects: string, about: string): Parameter<string> {
  const read = (given: unknown) => (typeof given === 'string' && given !== '' ? given : undefined)
  return { default: preset, about, expects, read }
}

/** Returns the given values, with defaults for the remaining parameters. */
export function readParameters<S extends ParameterTable>(
  workload: string,
  table: S,
  given: Given,
): ValuesOf<S> {
  const values: Record<string, unknown> = {}
  for (const [name, parameter] of Object.entries(table)) values[name] = parameter.default
  for (const [name, value] of Object.entries(given)) {
    const parameter = Object.hasOwn(table, name) ? table[name] : undefined
    if (parameter === undefined) throw unknownParameter(workload, name, Object.keys(table))
    if (value === undefined) continue
    const read = parameter.read(value)
    if (read === undefined) {
      const reason = `${name} of workload ${workload} must be ${parameter.expects}, got ${describe(value)}`
      throw optionError(name, reason)
    }
    values[name] = read
  }
  return values as ValuesOf<S>
}

export function unknownParameter(workload: string, name: string, known: readonly string[]): RingspunError {
  const shown = name.slice(0, 40)
  const near = closest(shown, known)
  const all = known.length === 0 ? 'it has none' : `its parameters are ${known.join(', ')}`
  const remedy = near === undefined ? all : `did you mean ${near}?`
  const reason = `workload ${workload} has no parameter ${JSON.stringify(shown)}: ${remedy}`
  return new RingspunError('option-unknown', reason, { option: shown })
}

/** Describes each parameter and its default, for the help text. */
export function parameterLines(table: ParameterTable): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(table).map(([name, parameter]) => [
      name,
      parameter.default === '' ? parameter.about : `${parameter.about} (default ${parameter.default})`,
    ]),
  )
}

// Builds a WorkloadKind from a parameter table and a function that receives the parsed values.

/** `name` is used in error messages. Invalid parameters are rejected when the workload is created. */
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
