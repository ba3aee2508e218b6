// Derives the cache key of a memoized call (cached-function.ts) from its arguments.
//
// Invariant: an argument has no key if it shows any sign of state that the key would leave out. A `toJSON`
// method is trusted to return all the state of its object.

import { createHash } from 'node:crypto'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { getOrInsert } from '../../base/maps.js'
import { describe } from '../arguments/keys.js'
import { hasOwnEncoding, pack, pathText } from '../values/pack.js'

/** Argument lists whose encoding is longer than this are hashed. */
const packedBytesMax = 256
const argumentsBytesMax = 16 * 1024 * 1024

/**
 * Returns distinct keys for distinct arguments, including undefined and null, and throws if there is no such
 * key. With `namesAllClasses`, it returns the key that version 0.3.0 uses.
 */
export function keyOfArguments(args: readonly unknown[], namesAllClasses = false): string {
  const forms = args.map((argument, position) => normalFormOf(argument, position, namesAllClasses))
  const packed = pack(forms, argumentsBytesMax)
  if (packed.length > packedBytesMax) return createHash('sha256').update(packed).digest('hex')
  return packed.toString('base64url')
}

/** The state of a walk over one argument. */
interface Walk {
  readonly path: (string | number)[]
  /**
   * The state that plain data does not have, with its path: the class of each instance with methods, which
   * distinguishes a `Circle` from a `Square` with equal fields, and the properties that the codec would drop.
   */
  readonly extras: unknown[]
  readonly namesAllClasses: boolean
}

function normalFormOf(argument: unknown, position: number, namesAllClasses: boolean): readonly unknown[] {
  if (argument === undefined) return []
  const walk: Walk = { path: ['arguments'], extras: [], namesAllClasses }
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
  const { toJSON } = fields
  const hasBehavior = typeof toJSON !== 'function' && prototypes.some(hasMethods)
  if (hasBehavior || (walk.namesAllClasses && prototypes.length > 0))
    walk.extras.push([String(value.constructor?.name), ...walk.path])
  if (typeof toJSON === 'function') return partOf(toJSON.call(value), 'toJSON', walk)
  const names = Object.keys(value).sort()
  const isOpaque = names.length === 0 && hasBehavior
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
  return getOrInsert(verdicts, prototype, () =>
    Reflect.ownKeys(prototype).some((name) => {
      const member = codeOf(prototype, name)
      if (member === undefined) return false
      const source = Function.prototype.toString.call(member).replace(commentLines, '')
      return signsOfHiddenState.some((sign) => sign.test(source))
    }),
  )
}

const commentLines = /^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm
const signsOfHiddenState = [
  /\.#[\p{ID_Start}_$\\]|\[native code\]/u,
  // A WeakMap, used directly or as in `internal(this).id = id`.
  /(?<!Reflect)\.[gs]et\(\s*_?this\d*\s*[,)]|\(this\)\.[\w$]+\s*=[^=]/,
  // A field of a companion object, as in `internal(this).id`, but not `repositoryOf(this).save()`.
  /(?<![\w$.])[\w$]+\(_?this\d*\)(\[|\??\.[\w$]+(?![\w$(]))/,
  // The helpers into which compilers turn private fields, with their own names or minified.
  /_private(Get|Add)|private_?field|(?<![\w$.])[\w$]{1,2}\(this,[\w$]{1,3}[,)]/i,
]

function refuse({ path }: Walk, problem: string): never {
  throw new RingspunError('value-invalid', `${pathText(path)} ${problem}`)
}
