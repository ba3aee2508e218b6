// Validates the options that users pass. Each method has a shape, which maps the name of each option to its
// check. Unknown names are refused, so that a typo is noticed.
//
//     const subscribeShape = { signal, limit: integer(1, 100) }
//     checkOptions(options, subscribeShape, 'subscribe')
//
// Invariant: an operation whose options are refused had no effect.

import { closest } from '../../base/closest.js'
import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { RequestOptions } from '../api/api.js'
import { isSignal } from './call-arguments.js'
import { describe } from './keys.js'

/** Throws if the value is invalid. It is never called with undefined, which denotes an omitted option. */
export type Check = (name: string, value: unknown) => unknown

/** Maps each option to its check. Given the type of the options, the compiler reports any missing check. */
export type Shape<Options = Record<string, unknown>> = { readonly [Name in keyof Options]-?: Check }

/** The options of a call that has none. Checks recognize it by identity and skip it. */
export const noOptions: Readonly<Record<never, never>> = {}

interface Layout {
  readonly shape: Shape
  readonly names: ReadonlySet<string>
  /** The options whose check is not deferred with `onUse`. */
  readonly checked: readonly string[]
}

const layouts = new WeakMap<Shape, Layout>()
/** Saves the lookup when a loop calls one method repeatedly. */
let lastLayout: Layout = { shape: {}, names: new Set(), checked: [] }

function layoutOf(shape: Shape): Layout {
  if (shape === lastLayout.shape) return lastLayout
  let layout = layouts.get(shape)
  if (layout === undefined) {
    const names = Object.keys(shape)
    layout = { shape, names: new Set(names), checked: names.filter((name) => shape[name] !== onUse) }
    layouts.set(shape, layout)
  }
  lastLayout = layout
  return layout
}

/** Validates the options on every call, as the caller may have changed them. `where` names the method. */
export function checkOptions(options: object, shape: Shape, where: string): void {
  if (options === noOptions) return
  checkNames(options, shape, where)
  const given = options as Record<string, unknown>
  // An instance of a class may provide options that are not enumerable.
  if (Object.getPrototypeOf(options) !== Object.prototype)
    for (const name of layoutOf(shape).checked) checkValue(shape, name, given[name])
  else for (const name in given) checkValue(shape, name, given[name])
}

function checkValue(shape: Shape, name: string, value: unknown): void {
  if (value !== undefined) shape[name]?.(name, value)
}

export function checkNames(options: object, shape: Shape, where: string): void {
  checkObject(options, where)
  const { names } = layoutOf(shape)
  for (const name in options)
    if (!names.has(name) && Object.hasOwn(options, name)) throw unknownOption(name, shape, where)
}

function checkObject(options: unknown, where: string): void {
  if (typeof options === 'object' && options !== null) return
  throw new RingspunError('option-invalid', `${where}: options must be an object, got ${describe(options)}`)
}

function unknownOption(name: string, shape: Shape, where: string): RingspunError {
  const option = name.slice(0, 40)
  const known = Object.keys(shape).filter((each) => shape[each] !== unsupported)
  const near = closest(option, known)
  const remedy = near === undefined ? `its options are ${known.join(', ')}` : `did you mean ${near}?`
  return new RingspunError('option-unknown', `${where} has no option ${JSON.stringify(option)}: ${remedy}`, {
    option,
  })
}

/** Returns the error for an invalid option. `rule` completes the sentence "NAME must be ...". */
export function invalidOption(
  option: string,
  rule: string,
  value: unknown,
  details: { readonly min?: number; readonly max?: number } = {},
): RingspunError {
  return new RingspunError('option-invalid', `${option} must be ${rule}, got ${describe(value)}`, {
    option,
    ...details,
  })
}

// Checks of individual values. Each returns the value with its narrowed type.

export function checkInteger(name: string, value: unknown, min: number, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  throw invalidOption(name, `an integer from ${min} to ${max}`, value, { min, max })
}

export function checkNode(name: string, value: unknown, nodes: readonly NodeId[]): NodeId {
  if (typeof value === 'number' && nodes.includes(value)) return value
  throw invalidOption(name, `the number of a node (${nodes.join(' ')})`, value)
}

export function checkOneOf<T extends string>(name: string, value: unknown, choices: readonly T[]): T {
  if (choices.includes(value as T)) return value as T
  throw invalidOption(name, `one of ${choices.join(', ')}`, value)
}

export function checkFlag(name: string, value: unknown): boolean {
  if (value === undefined || typeof value === 'boolean') return value ?? false
  throw invalidOption(name, 'true or false', value)
}

// Checks for use in shapes.

/** Defers the check until the option is used, as its range depends on other options or it is reread then. */
export const onUse: Check = () => {}

/** Refuses a flag that the options type allows but this method cannot honor. Accepts an explicit `false`. */
export const unsupported: Check = (option, value) => {
  if (value === false) return
  const reason = `this method does not support the option "${option}"`
  throw withRemedy(
    new RingspunError('option-unknown', reason, { option }),
    'leave the option out of this call',
  )
}

export function satisfying(rule: string, isValid: (value: unknown) => boolean): Check {
  return (name, value) => {
    if (!isValid(value)) throw invalidOption(name, rule, value)
  }
}

export function integer(min: number, max: number): Check {
  return (name, value) => checkInteger(name, value, min, max)
}

export function numberIn(min: number, max: number): Check {
  return satisfying(
    `a number from ${min} to ${max}`,
    (value) => typeof value === 'number' && value >= min && value <= max,
  )
}

export function oneOf(...choices: readonly string[]): Check {
  return (name, value) => checkOneOf(name, value, choices)
}

/** Checks the name of a home in NATS. */
export const shortName: Check = satisfying(
  '1 to 32 characters of A-Z a-z 0-9 _ -',
  (value) => typeof value === 'string' && /^[A-Za-z0-9_-]{1,32}$/.test(value),
)

export function callable(rule = 'a function'): Check {
  return satisfying(rule, (value) => typeof value === 'function')
}

export function nonEmptyString(rule: string): Check {
  return satisfying(rule, (value) => typeof value === 'string' && value !== '')
}

/** Also accepts null, which selects the default. */
export function orNull(check: Check): Check {
  return (name, value) => value === null || check(name, value)
}

export const abortSignal = satisfying('an AbortSignal', isSignal)

// The options that every request accepts.

/** These options are checked by `timeoutOf`. */
export const requestShape: Shape<RequestOptions> = { timeout: onUse, signal: onUse }

export const timeoutMsDefault: Millis = 5_000

/** Validates a request's timeout and signal, and returns the timeout if there is one. */
export function checkWaitOptions({ signal, timeout }: RequestOptions): Millis | undefined {
  if (signal !== undefined) abortSignal('signal', signal)
  return timeout === undefined ? undefined : checkInteger('timeout', timeout, 1, limits.timeoutMsMax)
}

/** Validates a request's timeout and signal, and returns the timeout, which defaults to the cluster's. */
export function timeoutOf(options: RequestOptions, cluster: { readonly timeoutMs: Millis }): Millis {
  return checkWaitOptions(options) ?? cluster.timeoutMs
}

/** Copies the options that later requests of the same call need, as the caller may change the original. */
export function copyWaitOptions(options: RequestOptions, where: string): RequestOptions {
  checkObject(options, where)
  const { timeout, signal } = options
  return { timeout, signal }
}
