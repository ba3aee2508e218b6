// Reads the public API from the declaration files of the build: what each entry point exports, and which
// other types those declarations mention.

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseAst } from 'vitest/node'
import { type Node, nameOf, visit } from '../tidy/sources.js'
import { root, textOf } from './pages.js'

interface Origin {
  readonly path: string
  readonly name: string
}

interface Module {
  readonly text: string
  /** Top-level statements by declared name. A name can be both a value and a type. */
  readonly declared: Map<string, Node[]>
  /** Names that this module imports or re-exports from another module of the package. */
  readonly foreign: Map<string, Origin>
  readonly exported: string[]
}

export interface Declaration extends Origin {
  /** The text of the whole file, into which the statements point. */
  readonly text: string
  readonly statements: readonly Node[]
}

const modules = new Map<string, Module>()
export const childrenOf = (node: Node | undefined, field: string) => (node?.[field] ?? []) as Node[]
export const childOf = (node: Node | undefined, field: string) =>
  (node?.[field] ?? undefined) as Node | undefined

/** The declaration without its `export` wrapper. */
export const bare = (statement: Node) => childOf(statement, 'declaration') ?? statement

function moduleAt(path: string): Module {
  const known = modules.get(path)
  if (known !== undefined) return known
  const text = readFileSync(path, 'utf8')
  const module: Module = { text, declared: new Map(), foreign: new Map(), exported: [] }
  for (const statement of childrenOf(parseAst(text, { lang: 'dts' }, path) as unknown as Node, 'body')) {
    const isExport = statement.type === 'ExportNamedDeclaration'
    const from = childOf(statement, 'source')?.['value'] as string | undefined
    for (const specifier of childrenOf(statement, 'specifiers')) {
      const here = nameOf(childOf(specifier, isExport ? 'exported' : 'local')) as string
      const there = nameOf(childOf(specifier, isExport ? 'local' : 'imported')) as string
      if (isExport) module.exported.push(here)
      if (from?.startsWith('.'))
        module.foreign.set(here, { path: join(dirname(path), from.replace(/\.js$/, '.d.ts')), name: there })
    }
    const name = nameOf(childOf(childrenOf(bare(statement), 'declarations')[0] ?? bare(statement), 'id'))
    if (name === undefined) continue
    module.declared.set(name, [...(module.declared.get(name) ?? []), statement])
    if (isExport && !module.exported.includes(name)) module.exported.push(name)
  }
  modules.set(path, module)
  return module
}

/** Follows imports to the declaration. Returns undefined for globals, type parameters and other packages. */
function resolve({ path, name }: Origin): Declaration | undefined {
  if (!existsSync(path)) throw new Error(`${path} is missing from the build`)
  const { text, declared, foreign } = moduleAt(path)
  const statements = declared.get(name)
  if (statements !== undefined) return { path, name, text, statements }
  const origin = foreign.get(name)
  return origin && resolve(origin)
}

/** The named types of this package that a declaration mentions. */
function typesMentionedBy({ path, statements }: Declaration): Declaration[] {
  const names = new Set<string | undefined>()
  for (const statement of statements) {
    visit(statement, (node) => {
      if (node.type === 'TSTypeReference') names.add(nameOf(childOf(node, 'typeName')))
      if (node.type === 'TSInterfaceHeritage') names.add(nameOf(childOf(node, 'expression')))
    })
  }
  return [...names].flatMap((name) => (name === undefined ? [] : (resolve({ path, name }) ?? [])))
}

/** The types of the lab tools reach into the simulation and the load generator, so they are left out. */
const labTools = ['./load', './sim']

/** The exports of each entry point, by import specifier. */
export function entryPoints(): Map<string, Declaration[]> {
  type Target = string | { readonly import?: Target; readonly types?: string }
  const { exports } = JSON.parse(textOf('package.json')) as { exports: Record<string, Target> }
  const typesOf = (target: Target | undefined): string | undefined =>
    typeof target === 'object' ? (target.types ?? typesOf(target.import)) : undefined
  const entries = new Map<string, Declaration[]>()
  for (const [subpath, target] of Object.entries(exports)) {
    const types = typesOf(target)
    if (types === undefined || labTools.includes(subpath)) continue
    const path = join(root, types)
    const declarations = moduleAt(path).exported.flatMap((name) => resolve({ path, name }) ?? [])
    // `Cluster` is both a value and an alias of the interface with the same name.
    const namesakes = (it: Declaration) =>
      typesMentionedBy(it).filter(({ name, path }) => name === it.name && path !== it.path)
    entries.set(
      `ringspun${subpath.slice(1)}`,
      declarations.flatMap((it) => [it, ...namesakes(it)]),
    )
  }
  return entries
}

/** These only abbreviate a part of another type, so a user never needs to name them. */
const abbreviations = ['Any', 'MembershipCall', 'OwningThreadOnly', 'Sharing', 'Whole']
/** The backend of BullMQ implements an interface that belongs to BullMQ, and only BullMQ calls it. */
const isBullmqBackend = ({ path }: Origin) => path.includes('bullmq-queue')

/** Types that appear in a public signature, directly or indirectly, but that no entry point exports. */
export function unexportedTypes(): string[] {
  const queue = [...entryPoints().values()].flat()
  const idOf = ({ path, name }: Origin) => `${path.slice(root.length)}: ${name}`
  const seen = new Set(queue.map(idOf))
  const missing: string[] = []
  for (const declaration of queue) {
    for (const type of typesMentionedBy(declaration)) {
      if (seen.has(idOf(type)) || isBullmqBackend(type)) continue
      seen.add(idOf(type))
      queue.push(type)
      if (!abbreviations.includes(type.name)) missing.push(`${idOf(type)}, used by ${declaration.name}`)
    }
  }
  return missing
}
