// How the options that users pass are checked. Each method has a shape: the names of its options, each with its check. Unknown names are
// refused, so that a typing error is noticed.
//
//     const subscribeShape = { signal, limit: integer(1, 100) }
//     checkOptions(options, subscribeShape, 'subscribe')
//
// Invariant: an operation whose options are refused had no effect.

import { closest } from '../base/closest.js'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis, NodeId } from '../base/units.js'
import type { RequestOptions } from './api.js'
import { isSignal } from './call-arguments.js'
import { describe } from './keys.js'

/** Throws for a wrong value. It never gets undefined: that leaves an option out. */
export type Check = (name: string, value: unknown) => unknown

/** With the type of the options, the compiler names each option that has no check. */
export type Shape<Options = Record<string, unknown>> = { readonly [Name in keyof Options]-?: Check }

/** Stands for a call without options. Checks compare by identity and skip it. */
export const noOptions: Readonly<Record<never, never>> = {}

/** The options of each shape that have a check. */
const checkedNames = new WeakMap<Shape, readonly string[]>()
/** The last call: callers in a loop pass the same object again, and then only its values are checked. */
const last: { options: object; shape: Shape; names: readonly string[] } = {
  options: noOptions,
  shape: {},
  names: [],
}

/** `where`: the method, for the message. */
export function checkOptions(options: object, shape: Shape, where: string): void {
  if (options === noOptions) return
  checkNames(options, shape, where)
  for (const name of last.names) {
    const value = (options as Record<string, unknown>)[name]
    if (value !== undefined) (shape[name] as Check)(name, value)
  }
}

export function checkNames(options: object, shape: Shape, where: string): void {
  if (options === last.options && shape === last.shape) return
  checkObject(options, where)
  for (const name of Object.keys(options))
    if (!Object.hasOwn(shape, name)) throw unknownOption(name, Object.keys(shape), where)
  last.options = options
  if (shape === last.shape) return
  last.shape = shape
  last.names = checkedNames.get(shape) ?? Object.keys(shape).filter((name) => shape[name] !== onUse)
  checkedNames.set(shape, last.names)
}

function checkObject(options: unknown, where: string): void {
  if (typeof options === 'object' && options !== null) return
  throw new RingspunError('option-invalid', `${where}: options must be an object, got ${describe(options)}`)
}

function unknownOption(name: string, known: readonly string[], where: string): RingspunError {
  const option = name.slice(0, 40)
  const near = closest(option, known)
  let remedy = near === undefined ? `its options are ${known.join(', ')}` : `did you mean ${near}?`
  if (option === 'home') remedy = 'only buckets with a home have it, and their gets and writes'
  return new RingspunError('option-unknown', `${where} has no option ${JSON.stringify(option)}: ${remedy}`, {
    option,
  })
}

/** `rule` completes "NAME must be". */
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

// Checks of one value. They return it with its type.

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

// The checks of shapes.

/** For an option whose range depends on others, or that is read once more: the code that uses it checks it. */
export const onUse: Check = () => {}

export function such(rule: string, isRight: (value: unknown) => boolean): Check {
  return (name, value) => {
    if (!isRight(value)) throw invalidOption(name, rule, value)
  }
}

export function integer(min: number, max: number): Check {
  return (name, value) => checkInteger(name, value, min, max)
}

export function numberIn(min: number, max: number): Check {
  return such(
    `a number from ${min} to ${max}`,
    (value) => typeof value === 'number' && value >= min && value <= max,
  )
}

export function oneOf(...choices: readonly string[]): Check {
  return (name, value) => checkOneOf(name, value, choices)
}

/** Of a host, or of a home in NATS. */
export const shortName: Check = such(
  '1 to 32 characters of A-Z a-z 0-9 _ -',
  (value) => typeof value === 'string' && /^[A-Za-z0-9_-]{1,32}$/.test(value),
)

export function callable(rule = 'a function'): Check {
  return such(rule, (value) => typeof value === 'function')
}

export function someText(rule: string): Check {
  return such(rule, (value) => typeof value === 'string' && value !== '')
}

/** For an option that takes null as its default, too. */
export function orNull(check: Check): Check {
  return (name, value) => value === null || check(name, value)
}

export const abortSignal = such('an AbortSignal', isSignal)

// What every request takes.

/** `timeoutOf` checks them. */
export const requestShape: Shape<RequestOptions> = { timeout: onUse, signal: onUse }

const timeoutMsDefault: Millis = 5_000

/** The timeout of a request. Checks its signal as well. */
export function timeoutOf({ signal, timeout }: RequestOptions): Millis {
  if (signal !== undefined) abortSignal('signal', signal)
  return timeout === undefined ? timeoutMsDefault : checkInteger('timeout', timeout, 1, limits.timeoutMsMax)
}

/** A copy of the options that later requests of the same call need: the caller may change the original. */
export function copyWaitOptions(options: RequestOptions, where: string): RequestOptions {
  checkObject(options, where)
  const { timeout, signal } = options
  return { timeout, signal }
}
