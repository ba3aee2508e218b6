// Inspects the classes of values, to find state that their properties do not show. JavaScript has no
// reflection for private fields, so the evidence is the source code of the class.
//
// Invariant: no getter or method of a value is called.

/** Returns the source code of a method or an accessor, or undefined if the property holds data. */
export function sourceOf(prototype: object, key: string | symbol): string | undefined {
  const code = codeOf(prototype, key)
  return code === undefined ? undefined : Function.prototype.toString.call(code)
}

export function descriptorOf(owner: object, key: string | symbol): PropertyDescriptor {
  return Object.getOwnPropertyDescriptor(owner, key) as PropertyDescriptor
}

/** Returns the function of a method or an accessor, or undefined if the property holds data. */
export function codeOf(prototype: object, key: string | symbol): unknown {
  const { value, get, set } = descriptorOf(prototype, key)
  return get ?? set ?? (typeof value === 'function' ? value : undefined)
}

export function hasMethods(prototype: object): boolean {
  return Reflect.ownKeys(prototype).some(
    (key) => key !== 'constructor' && codeOf(prototype, key) !== undefined,
  )
}

/** Returns the prototypes of an object below the `Object.prototype` of its realm. */
export function prototypesOf(value: object): readonly object[] {
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype === null || Object.hasOwn(prototype, 'isPrototypeOf')) return []
  return [prototype, ...prototypesOf(prototype)]
}

/** Whether an instance with these prototypes shows a sign of state outside its own properties. */
export function mayHavePrivateState(instance: object, prototypes: readonly object[]): boolean {
  // Methods without any field must take their state from somewhere else.
  return prototypes.some(mayHideState) || (Object.keys(instance).length === 0 && prototypes.some(hasMethods))
}

const verdicts = new WeakMap<object, boolean>()

/** Whether a prototype has code that keeps state outside the properties of its instances. */
export function mayHideState(prototype: object): boolean {
  return verdicts.getOrInsertComputed(prototype, () => {
    const sources = Reflect.ownKeys(prototype).map(
      (name) =>
        sourceOf(prototype, name)?.replace(commentLines, '').replace(compiledPrivateMethods, '') ?? '',
    )
    return (
      usesPrivateField(sources.join('\n')) ||
      sources.some((source) => signsOfHiddenState.some((sign) => sign.test(source)))
    )
  })
}

/** Private methods, accessors and static fields hold no state of an instance. */
function usesPrivateField(source: string): boolean {
  const stateless = new Set(Array.from(source.matchAll(statelessMembers), ([, one, other]) => one ?? other))
  // A string such as 'Query#tenant()' looks like a method, but the field's own declaration does not.
  for (const [, name] of source.matchAll(fieldDeclarations)) stateless.delete(name)
  return Array.from(source.matchAll(privateAccesses)).some(([, name]) => !stateless.has(name))
}

const privateAccesses = /\.#([\p{ID_Start}_$\\][\p{ID_Continue}$\\]*)/gu
const statelessMembers = /\bstatic\s*#([\p{ID_Continue}$\\]+)|(?<!\.)#([\p{ID_Continue}$\\]+)\s*\(/gu
const fieldDeclarations = /#(?<=(?:[{};\n]|\*\/)[ \t]*#)([\p{ID_Continue}$\\]+)[ \t]*(?:[;=}\r\n]|\/[/*])/gu
const commentLines = /^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm
/** TypeScript and esbuild guard private methods with a WeakSet of the instances. */
const compiledPrivateMethods = /[\w$]+\(this, _[\w$]*instances\b/g
const signsOfHiddenState = [
  /\[native code\]/,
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

/** Describes the state that an object would lose if only its enumerable properties were stored. */
export function lostStateOf(instance: object): string | undefined {
  const prototypes = prototypesOf(instance)
  if (prototypes.length === 0) return undefined
  const hidden = Reflect.ownKeys(instance).find((key) => {
    const { value, get, enumerable } = descriptorOf(instance, key)
    if (enumerable && typeof key === 'string') return false
    return get !== undefined || (value !== undefined && typeof value !== 'function')
  })
  if (hidden !== undefined) return `its hidden property ${String(hidden)}`
  return mayHavePrivateState(instance, prototypes) ? 'its private state' : undefined
}

/** Like `lostStateOf`, for a subclass of Array or Date, of which only the items or the time are stored. */
export function lostFieldsOf(instance: readonly unknown[] | Date): string | undefined {
  const subclasses = prototypesOf(instance).slice(0, -1)
  if (subclasses.length === 0) return undefined
  // Indexes come before all other names.
  const last = Object.keys(instance).at(-1)
  if (last !== undefined && !/^\d+$/.test(last)) return `its property ${last}`
  return subclasses.some(mayHideState) ? 'its private state' : undefined
}
