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
   * The state that plain data does not have, with its path: the class of each instance, which distinguishes a
   * `UserId` from an `OrderId` with equal fields, and the properties that the codec would drop.
   */
  readonly extras: unknown[]
}

function normalFormOf(argument: unknown, position: number): readonly unknown[] {
  if (argument === undefined) return []
  const walk: Walk = { path: ['arguments'], extras: [] }
  return [partOf(argument, position, walk), ...walk.extras]
}

function partOf(part: unknown, name: string | number, walk: Walk): unknown {
  if (typeof part === 'number' || typeof part === 'string') return part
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
    const keys = Reflect.ownKeys(value)
    addProperties(value, keys.slice(keys.lastIndexOf('length') + 1), walk)
    return value.map((item, at) => partOf(item, at, walk))
  }
  const fields = value as Readonly<Record<string, unknown>>
  const prototypes = prototypesOf(value)
  if (prototypes.length > 0) walk.extras.push([String(value.constructor?.name), ...walk.path])
  if (typeof fields['toJSON'] === 'function') return partOf(fields['toJSON'](), 'toJSON', walk)
  const names = Object.keys(value).sort()
  const isOpaque = names.length === 0 && prototypes.some(hasMethods)
  if (isOpaque || prototypes.some(mayHideState))
    refuse(walk, `is ${describe(value)}, which may have private state`)
  const keys = Reflect.ownKeys(value)
  if (keys.length > names.length) {
    const hidden = keys.filter((key) => typeof key === 'symbol' || !descriptorOf(value, key).enumerable)
    addProperties(value, hidden, walk)
  }
  prototypes.forEach((prototype, at) => {
    const inherited = Reflect.ownKeys(prototype).filter((key) => codeOf(prototype, key) === undefined)
    addProperties(prototype, inherited, walk, at + 1)
  })
  return Object.fromEntries(names.map((name) => [name, partOf(fields[name], name, walk)]))
}

/** Adds data properties to the extras. `depth` is the position of their owner in the prototype chain. */
function addProperties(owner: object, keys: readonly (string | symbol)[], walk: Walk, depth = 0): void {
  if (keys.length === 0) return
  const names = keys.map((key) => (typeof key === 'string' ? key : refuse(walk, 'has a symbol as a key')))
  for (const name of names.sort()) {
    const { value, get, set, enumerable } = descriptorOf(owner, name)
    if (get ?? set) refuse(walk, `has the accessor ${pathText([name])}, which may have private state`)
    walk.extras.push([depth, enumerable, partOf(value, name, walk), ...walk.path, name])
  }
}

function descriptorOf(owner: object, key: string | symbol): PropertyDescriptor {
  return Object.getOwnPropertyDescriptor(owner, key) as PropertyDescriptor
}

/** Returns the function of a method or an accessor, or undefined if the property holds data. */
function codeOf(prototype: object, key: string | symbol): unknown {
  const { value, get, set } = descriptorOf(prototype, key)
  return get ?? set ?? (typeof value === 'function' ? value : undefined)
}

function hasMethods(prototype: object): boolean {
  return Reflect.ownKeys(prototype).some(
    (key) => key !== 'constructor' && codeOf(prototype, key) !== undefined,
  )
}

/** Returns the prototypes of an object below the `Object.prototype` of its realm. */
function prototypesOf(value: object): readonly object[] {
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype === null || Object.hasOwn(prototype, 'isPrototypeOf')) return []
  return [prototype, ...prototypesOf(prototype)]
}

const verdicts = new WeakMap<object, boolean>()

/** Whether a prototype has code that keeps state outside the properties of its instances. */
function mayHideState(prototype: object): boolean {
  const verdict =
    verdicts.get(prototype) ??
    Reflect.ownKeys(prototype).some((name) => {
      const member = codeOf(prototype, name)
      if (member === undefined) return false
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
