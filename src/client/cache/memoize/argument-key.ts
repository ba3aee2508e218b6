// Derives the cache key of a memoized call (cached-function.ts) from its arguments.
//
// Invariant: an argument has no key if it shows any sign of state that the key would leave out. A `toJSON`
// method is trusted to return all the state of its object, except for the classes in value-classes.ts.

import { createHash } from 'node:crypto'
import { isBytes } from '../../../base/bytes.js'
import { RingspunError } from '../../../base/errors.js'
import { limits } from '../../../base/limits.js'
import { getOrInsert } from '../../../base/maps.js'
import { describe } from '../../arguments/keys.js'
import { hasOwnEncoding, pack, pathText } from '../../values/pack.js'
import {
  classIdentityOf,
  codeOf,
  descriptorOf,
  hasMethods,
  prototypesOf,
  sourceOf,
} from './class-identity.js'
import { omittedSettingsOf } from './value-classes.js'

/** Argument lists whose encoding is longer than this are hashed. */
const packedBytesMax = 256
const argumentsBytesMax = 16 * 1024 * 1024

export interface ArgumentKey {
  /** Identifies the data. An instance with `toJSON`, or without methods, equals its plain data here. */
  readonly data: string
  /** Identifies the class and the position of every instance. It is empty for plain data. */
  readonly classes: string
  /** Like `classes`, but it also identifies the settings that `toJSON` omits, such as a time zone. */
  readonly variant: string
}

/**
 * Returns distinct keys for distinct arguments, including undefined and null, and throws if there is no such
 * key. `data` is the whole key in version 0.4.0 or, with `namesAllClasses`, in version 0.3.0.
 */
export function keyOfArguments(args: readonly unknown[], namesAllClasses = false): ArgumentKey {
  const classes: unknown[] = []
  const settings: unknown[] = []
  const forms = args.map((argument, position) => {
    if (argument === undefined) return []
    if (typeof argument === 'number' || typeof argument === 'string') return [argument]
    const walk: Walk = { path: ['arguments'], extras: [], classes, settings, namesAllClasses }
    return [partOf(argument, position, walk), ...walk.extras]
  })
  const classesText = classes.length === 0 ? '' : textOf(classes)
  const variant = settings.length === 0 ? classesText : textOf([classes, JSON.stringify(settings)])
  return { data: textOf(forms), classes: classesText, variant }
}

function textOf(parts: readonly unknown[]): string {
  const packed = pack(parts, argumentsBytesMax)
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
  /** The identity and the path of every instance in any argument. */
  readonly classes: unknown[]
  /** The settings that `toJSON` omits, each with the number of its instance among `classes`. */
  readonly settings: unknown[]
  readonly namesAllClasses: boolean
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
  if (typeof value !== 'object' || value === null) return value
  if (walk.path.length > limits.nestingMax) refuse(walk, 'is nested too deeply, or contains itself')
  if (Array.isArray(value)) {
    if (Object.getPrototypeOf(value) !== Array.prototype) addSubclass(value, walk)
    // The indexes come first, then `length`, and then any other property.
    const keys = Reflect.ownKeys(value)
    addProperties(value, keys.slice(keys.lastIndexOf('length') + 1), walk)
    return value.map((item, at) => partOf(item, at, walk))
  }
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== Object.prototype && hasOwnEncoding(value)) {
    if (prototype !== Buffer.prototype) addSubclass(value, walk)
    // A date may have fields, such as a time zone, which its encoding omits.
    if (!isBytes(value)) addProperties(value, Reflect.ownKeys(value), { ...walk, extras: walk.classes })
    return value
  }
  const fields = value as Readonly<Record<string, unknown>>
  const prototypes = prototypesOf(value)
  const { toJSON } = fields
  const identity = classIdentityOf(prototypes) ?? (typeof toJSON === 'function' ? 'toJSON' : undefined)
  if (identity !== undefined) walk.classes.push([identity, ...walk.path])
  const hasBehavior = typeof toJSON !== 'function' && prototypes.some(hasMethods)
  if (hasBehavior || (walk.namesAllClasses && prototypes.length > 0))
    walk.extras.push([String(value.constructor?.name), ...walk.path])
  if (typeof toJSON === 'function') {
    const omitted = omittedSettingsOf(fields)
    if (omitted !== undefined) walk.settings.push(walk.classes.length, omitted)
    return partOf(toJSON.call(value), 'toJSON', walk)
  }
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

/** Records the class of an array, a date or bytes. A plain array or date of any realm has none. */
function addSubclass(value: object, walk: Walk): void {
  const prototypes = prototypesOf(value)
  if (prototypes.length <= 1) return
  // Bytes have two built-in prototypes: Uint8Array and TypedArray.
  if (prototypes.slice(0, isBytes(value) ? -2 : -1).some(mayHideState))
    refuse(walk, `is ${describe(value)}, which may have private state`)
  walk.classes.push([classIdentityOf(prototypes), ...walk.path])
}

/** Adds data properties to the extras. `depth` is the position of their owner in the prototype chain. */
function addProperties(owner: object, keys: readonly (string | symbol)[], walk: Walk, depth = 0): void {
  if (keys.length === 0) return
  const names = keys.map((key) => (typeof key === 'string' ? key : refuse(walk, 'has a symbol as a key')))
  for (const name of names.sort()) {
    const { value, get, set, enumerable } = descriptorOf(owner, name)
    // Some objects name their class themselves, as dates do under fake timers.
    if (name === 'constructor' && typeof value === 'function' && owner instanceof value) continue
    if (get ?? set) refuse(walk, `has the accessor ${pathText([name])}, which may have private state`)
    walk.extras.push([depth, enumerable, partOf(value, name, walk), ...walk.path, name])
  }
}

const verdicts = new WeakMap<object, boolean>()

/** Whether a prototype has code that keeps state outside the properties of its instances. */
function mayHideState(prototype: object): boolean {
  return getOrInsert(verdicts, prototype, () =>
    Reflect.ownKeys(prototype).some((name) => {
      const source = sourceOf(prototype, name)?.replace(commentLines, '')
      return source !== undefined && signsOfHiddenState.some((sign) => sign.test(source))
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
  // In two steps: `const { id } = internal(this)`, or `const state = internal(this)` and `state.id`.
  /[}\]]\s*=\s*[\w$]+\(_?this\d*\)(?!\.)/,
  /(?<![\w$.])([\w$]+)\s*=\s*[\w$]+\(_?this\d*\)(?!\.).*?(?<![\w$.])\1\??\.(?!length\b|constructor\b)[\w$]+(?![\w$(])/s,
  // The helpers into which compilers turn private fields, with their own names or minified.
  /_private(Get|Add)|private_?field|(?<![\w$.])[\w$]{1,2}\(this,[\w$]{1,3}[,)]/i,
]

function refuse({ path }: Walk, problem: string): never {
  throw new RingspunError('value-invalid', `${pathText(path)} ${problem}`)
}
