// Derives the cache key of a memoized call (cached-function.ts) from its arguments.
//
// Invariant: an argument is refused if it shows any sign of state that the key would leave out. A `toJSON`
// method is trusted to return all the state of its object.

import { createHash } from 'node:crypto'
import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { describe } from '../arguments/keys.js'
import { hasOwnEncoding, pack, pathText } from '../values/pack.js'

/** Argument lists whose encoding is longer than this are hashed. */
const packedBytesMax = 256
const argumentsBytesMax = 16 * 1024 * 1024

/** Returns distinct keys for distinct arguments, including undefined and null. */
export function keyOfArguments(args: readonly unknown[], cache: string, functionName: string): string {
  let packed: Buffer
  try {
    packed = pack(args.map(normalFormOf), argumentsBytesMax)
  } catch (error) {
    const known = error instanceof RingspunError ? error : undefined
    const reason = `cannot derive a key from the arguments of ${functionName} in the cache ${cache}: ${error instanceof Error ? error.message : describe(error)}`
    const details = { ...known?.details, cache }
    throw withRemedy(
      new RingspunError(known?.code ?? 'value-invalid', reason, details, known ? known.cause : error),
      'pass plain data, give the class a toJSON method, or give `cached` an option such as `key: (user) => user.id`',
    )
  }
  if (packed.length > packedBytesMax) return createHash('sha256').update(packed).digest('hex')
  return packed.toString('base64url')
}

/** The state of a walk over one argument. */
interface Walk {
  readonly path: (string | number)[]
  /**
   * The class and path of each instance, which distinguish a `UserId` from an `OrderId` with equal fields.
   */
  readonly classes: unknown[]
}

function normalFormOf(argument: unknown, position: number): readonly unknown[] {
  if (argument === undefined) return []
  const walk: Walk = { path: ['arguments'], classes: [] }
  return [partOf(argument, position, walk), ...walk.classes]
}

function partOf(part: unknown, name: string | number, walk: Walk): unknown {
  walk.path.push(name)
  const data = dataOf(part, walk)
  walk.path.pop()
  return data
}

/** Returns the value as plain data, in which the properties of every object are sorted by name. */
function dataOf(value: unknown, walk: Walk): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') refuse(walk, `is ${describe(value)}`)
  if (typeof value !== 'object' || value === null || hasOwnEncoding(value)) return value
  if (walk.path.length > limits.nestingMax) refuse(walk, 'is nested too deeply, or contains itself')
  if (Array.isArray(value)) {
    // The indexes come first, then `length`, and then any other property.
    if (Reflect.ownKeys(value).at(-1) !== 'length') refuse(walk, 'is an array with named properties')
    return value.map((item, at) => partOf(item, at, walk))
  }
  const fields = value as Readonly<Record<string, unknown>>
  const prototypes = prototypesOf(value)
  if (prototypes.length > 0) walk.classes.push([String(value.constructor?.name), ...walk.path])
  if (typeof fields['toJSON'] === 'function') return partOf(fields['toJSON'](), 'toJSON', walk)
  const names = Object.keys(value).sort()
  const isOpaque = names.length === 0 && prototypes.some((each) => Reflect.ownKeys(each).length > 1)
  if (isOpaque || prototypes.some(mayHideState))
    refuse(walk, `is ${describe(value)}, which may have private state`)
  if (Reflect.ownKeys(value).length > names.length)
    refuse(walk, 'has a symbol or a non-enumerable property as a key')
  return Object.fromEntries(names.map((name) => [name, partOf(fields[name], name, walk)]))
}

/** Returns the prototypes of an object below the `Object.prototype` of its realm. */
function prototypesOf(value: object): readonly object[] {
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype === null || Object.hasOwn(prototype, 'isPrototypeOf')) return []
  return [prototype, ...prototypesOf(prototype)]
}

const verdicts = new WeakMap<object, boolean>()

/** Whether a prototype holds data, or has code that keeps state outside the properties of its instances. */
function mayHideState(prototype: object): boolean {
  const verdict =
    verdicts.get(prototype) ??
    Reflect.ownKeys(prototype).some((name) => {
      const { value, get, set } = Object.getOwnPropertyDescriptor(prototype, name) as PropertyDescriptor
      const member: unknown = get ?? set ?? value
      if (typeof member !== 'function') return true
      return hiddenState.test(Function.prototype.toString.call(member).replace(harmlessCalls, ''))
    })
  verdicts.set(prototype, verdict)
  return verdict
}

/**
 * A private field, native code, or `this` as an argument, which is how compilers keep fields in a WeakMap.
 */
const hiddenState = /\.#|\[native code\]|[(,]\s*_?this\d*\s*[,)]/
/**
 * Common calls that take `this` and hide nothing, including the helpers that compilers use for public fields.
 */
const harmlessCalls =
  /(Object\.\w+|JSON\.stringify|\.bind|\.call|\.apply|__publicField|_define_?[pP]roperty)\(\s*this/g

function refuse({ path }: Walk, problem: string): never {
  const property = pathText(path)
  throw new RingspunError('value-invalid', `${property} ${problem}`, { property })
}
