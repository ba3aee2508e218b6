// Reads and parses each source file once, and provides the queries that test/tidy/tidy.test.ts needs. It uses
// Vitest's parser, so that a word in a comment or a string is never mistaken for code.

import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, normalize } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseAst } from 'vitest/node'

export interface Node {
  readonly type: string
  readonly start: number
  readonly end: number
  readonly [field: string]: unknown
}

export interface Source {
  /** The path from the repository root, with forward slashes, such as src/base/heap.ts. */
  readonly path: string
  readonly text: string
  readonly lines: readonly string[]
  readonly program: Node
}

export const root = fileURLToPath(new URL('../..', import.meta.url))

/**
 * Returns the sorted paths of all files in these folders with one of these suffixes. Missing folders are
 * skipped.
 */
export function filesOf(folders: readonly string[], endings: readonly string[]): string[] {
  const found: string[] = []
  for (const folder of folders) {
    let entries: string[]
    try {
      entries = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    } catch {
      continue
    }
    for (const entry of entries) {
      if (endings.some((ending) => entry.endsWith(ending))) found.push(slashed(join(folder, entry)))
    }
  }
  return found.sort()
}

function slashed(path: string): string {
  return path.replaceAll('\\', '/')
}

const known = new Map<string, Source>()

export function sourceOf(path: string): Source {
  let source = known.get(path)
  if (source === undefined) {
    const text = readFileSync(join(root, path), 'utf8')
    const lang = path.endsWith('.d.ts') ? 'dts' : path.endsWith('.ts') ? 'ts' : 'js'
    const program = parseAst(text, { lang }, path) as unknown as Node
    source = { path, text, lines: text.replace(/\n$/, '').split('\n'), program }
    known.set(path, source)
  }
  return source
}

/** Formats a position as `file:line`, which an editor can open. */
export function place(source: Pick<Source, 'path' | 'text'>, at: Node | number): string {
  const offset = typeof at === 'number' ? at : at.start
  return `${source.path}:${lineOf(source, offset)}`
}

export function lineOf(source: Pick<Source, 'text'>, offset: number): number {
  let line = 1
  for (let i = source.text.indexOf('\n'); i >= 0 && i < offset; i = source.text.indexOf('\n', i + 1)) line++
  return line
}

/** Visits every node, parents first. */
export function visit(
  node: Node,
  see: (node: Node, parent: Node | undefined, field: string) => void,
  parent?: Node,
  field = '',
): void {
  see(node, parent, field)
  for (const name in node) {
    const value = node[name]
    if (Array.isArray(value)) {
      for (const item of value) if (isNode(item)) visit(item, see, node, name)
    } else if (isNode(value)) {
      visit(value, see, node, name)
    }
  }
}

export function isNode(value: unknown): value is Node {
  return typeof value === 'object' && value !== null && typeof (value as Node).type === 'string'
}

export interface Import {
  readonly at: Node
  readonly from: string
  /** The imported names. Empty for `import 'x'`, `import * as` and `import()`. */
  readonly names: readonly string[]
  readonly isExport: boolean
}

const knownImports = new Map<Source, Import[]>()

/** Returns all dependencies of a file: `import`, `export from` and `import()`. */
export function importsOf(source: Source): Import[] {
  const cached = knownImports.get(source)
  if (cached !== undefined) return cached
  const found: Import[] = []
  knownImports.set(source, found)
  visit(source.program, (node) => {
    const isExport = node.type === 'ExportNamedDeclaration' || node.type === 'ExportAllDeclaration'
    if (node.type !== 'ImportDeclaration' && node.type !== 'ImportExpression' && !isExport) return
    const from = node['source']
    if (!isNode(from)) return
    const specifiers = (node['specifiers'] ?? []) as readonly Node[]
    const names = specifiers.flatMap((specifier) => nameOf(specifier['imported']) ?? [])
    found.push({ at: node, from: String(from['value']), names, isExport })
  })
  return found
}

/** The name of an identifier, or the value of a literal. */
export function nameOf(node: unknown): string | undefined {
  if (!isNode(node)) return undefined
  if (typeof node['name'] === 'string') return node['name']
  return typeof node['value'] === 'string' ? node['value'] : undefined
}

/** Resolves a relative import to its source file: `./heap.js` in src/base/crc.ts is src/base/heap.ts. */
export function resolveImport(source: Source, from: string): string {
  const path = slashed(normalize(join(dirname(source.path), from)))
  return path.replace(/^dist\//, 'src/').replace(/\.js$/, '.ts')
}

export interface FunctionFound {
  readonly node: Node
  readonly name: string
  readonly lines: number
}

export function isCommentLine(line: string): boolean {
  return /^\s*(\/\/|\/\*|\*( |\/|$))/.test(line)
}

/** Counts the lines that are not comments, so that a thorough comment never pushes code over a limit. */
export function codeLines(lines: readonly string[]): number {
  return lines.filter((line) => !isCommentLine(line)).length
}

const functionTypes = new Set(['FunctionDeclaration', 'FunctionExpression', 'ArrowFunctionExpression'])

/**
 * Returns every function with its number of code lines. Callbacks of `describe` do not count as functions.
 */
export function functionsOf(source: Source): FunctionFound[] {
  const found: FunctionFound[] = []
  visit(source.program, (node, parent) => {
    if (!functionTypes.has(node.type) || isChapter(parent)) return
    const lines = codeLines(source.lines.slice(lineOf(source, node.start) - 1, lineOf(source, node.end)))
    const name = nameOf(node['id']) ?? nameOf(parent?.['key']) ?? nameOf(parent?.['id']) ?? 'a function'
    found.push({ node, name, lines })
  })
  return found
}

function isChapter(parent: Node | undefined): boolean {
  return parent?.type === 'CallExpression' && calledName(parent) === 'describe'
}

/** Returns `test` for `test(...)`, `test.skip(...)` and `test.each(...)(...)`. */
function calledName(call: Node): string | undefined {
  const callee = call['callee'] as Node
  return nameOf(callee) ?? nameOf(callee['object']) ?? nameOf((callee['callee'] as Node)?.['object'])
}

/** Returns the names of a file's top-level function declarations. */
export function declaredFunctions(source: Source): string[] {
  const body = source.program['body'] as readonly Node[]
  return body.flatMap((statement) => {
    const declaration = isNode(statement['declaration']) ? statement['declaration'] : statement
    return declaration.type === 'FunctionDeclaration' ? (nameOf(declaration['id']) ?? []) : []
  })
}
