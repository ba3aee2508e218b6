// Rewrites the library's bundle so that one copy of its code serves all simulated threads. A real thread has
// its own module variables. Here, they are swapped whenever another thread runs. Evaluating the bundle for
// each thread would do the same, but V8 would see new classes in every thread, and a seed would cost several
// times as much.
//
// Invariant: threads share only functions, classes, symbols, imported modules and primitive constants. Every
// other top-level variable is initialized again for each thread, so a new one needs no registration.

/** A node of an ESTree syntax tree, with the fields that this file reads. */
export interface Syntax {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly name?: string
  readonly kind?: string
  readonly declarations?: readonly { readonly id: Syntax; readonly init: Syntax | null }[]
  readonly properties?: readonly { readonly value: Syntax }[]
  readonly elements?: readonly Syntax[]
}

const sharedValues = /^(ArrowFunction|Function|Class|Binary|Unary)Expression$|Literal$/
const sharedCalls = /^(\/\*.*?\*\/ )?(Symbol|Symbol\.for|require)\(/
/** Statements that change a class or the bundle's exports, which all threads share. */
const sharedStatements = /\.prototype\b|\bexports\b/

/**
 * Returns the body of a function that evaluates the bundle, and returns `initialize`, `save` and `restore`.
 * `initialize` gives the variables new values, and returns them as an array for the other two functions.
 */
export function withSwappedState(code: string, statements: readonly Syntax[]): string {
  const textOf = ({ start, end }: Syntax) => code.slice(start, end)
  const once: string[] = []
  const perThread: string[] = []
  const [mutable, constant]: [string[], string[]] = [[], []]
  for (const statement of statements) {
    const { type, kind, declarations } = statement
    if (declarations === undefined) {
      const text = textOf(statement)
      const assigned = /^([\w$]+) = /.exec(text)?.[1]
      const isShared = assigned === undefined ? sharedStatements.test(text) : !mutable.includes(assigned)
      once.push(text)
      if (!type.endsWith('Declaration') && !isShared) perThread.push(text)
      continue
    }
    for (const { id, init } of declarations) {
      const value = init === null ? 'undefined' : textOf(init)
      const isConstant = kind !== 'let' && init !== null
      const isShared = sharedCalls.test(value) || (isConstant && sharedValues.test(init.type))
      once.push(`${isShared ? kind : 'var'} ${textOf(id)} = ${value};`)
      if (isShared) continue
      perThread.push(`(${textOf(id)} = ${value});`)
      ;(isConstant ? constant : mutable).push(...namesIn(id))
    }
  }
  const all = [...mutable, ...constant]
  return `${once.join('\n')}
return {
  initialize() { ${perThread.join('\n')}\nreturn [${all.join(', ')}] },
  save($state) { ${mutable.map((name, at) => `$state[${at}] = ${name};`).join(' ')} },
  restore($state) { ${all.map((name, at) => `${name} = $state[${at}];`).join(' ')} },
}`
}

function namesIn({ type, name, properties, elements }: Syntax): string[] {
  if (name !== undefined) return [name]
  const parts = properties?.map(({ value }) => value) ?? elements
  if (parts === undefined) throw new Error(`the simulation does not support a top-level ${type}`)
  return parts.flatMap(namesIn)
}
