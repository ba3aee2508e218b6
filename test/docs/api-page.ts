// Renders the API reference as Markdown, from the declarations and doc comments of the build.

import { type Node, nameOf } from '../tidy/sources.js'
import { bare, childOf, childrenOf, type Declaration, entryPoints } from './declarations.js'

interface Doc {
  readonly paragraphs: string[]
  readonly examples: string[]
}

/** Parses the doc comment that ends right before `offset`. */
function docBefore(text: string, offset: number): Doc {
  const before = text.slice(0, offset).trimEnd()
  const start = before.lastIndexOf('/*')
  if (!before.endsWith('*/') || !before.startsWith('/**', start)) return { paragraphs: [], examples: [] }
  const comment = before.slice(start + 3, -2).replaceAll(/^ *\* ?/gm, '')
  const [description = '', ...tags] = comment.split(/^ ?@(?=defaultValue|example)/m)
  const paragraphs = description.split(/\n\s*\n/).map(oneLine)
  const examples: string[] = []
  for (const tag of tags) {
    if (tag.startsWith('example')) examples.push(tag.slice('example'.length).trim())
    else paragraphs.push(`${paragraphs.pop()} Default: ${oneLine(tag.slice('defaultValue'.length))}.`)
  }
  return { paragraphs: paragraphs.filter((paragraph) => paragraph !== ''), examples }
}

const oneLine = (text: string) => text.replaceAll(/\s+/g, ' ').trim()
const fenced = (code: string) => `\`\`\`typescript\n${code}\n\`\`\``
const blocksOf = ({ paragraphs, examples }: Doc) => [...paragraphs, ...examples.map(fenced)]
const plain = (code: string) => code.replace(/^(?:export )?(?:declare )?/, '').replace(/;$/, '')

function renderMember(text: string, member: Node): string {
  const code = text.slice(member.start, member.end).replaceAll(/\/\*[\s\S]*?\*\//g, '')
  const signature = plain(oneLine(code.replaceAll(/\breadonly (?=\w+\??:)/g, '')))
  const [first, ...rest] = blocksOf(docBefore(text, member.start))
  const item = [`- \`${signature}\`${first === undefined ? '' : `  \n${first}`}`, ...rest].join('\n\n')
  return item.replaceAll(/\n(?=.)/g, '\n  ').replace('`  \n  ', '`<br>')
}

/** The node that holds the members of an interface, a class or a constant object. */
function bodyOf(statement: Node): Node | undefined {
  const declaration = bare(statement)
  const variable = childOf(childrenOf(declaration, 'declarations')[0], 'id')
  const type = childOf(childOf(variable, 'typeAnnotation'), 'typeAnnotation')
  return type?.type === 'TSTypeLiteral' ? type : childOf(declaration, 'body')
}

function renderStatement(text: string, statement: Node): string[] {
  const doc = blocksOf(docBefore(text, statement.start))
  const body = bodyOf(statement)
  if (body === undefined) return [fenced(plain(text.slice(statement.start, statement.end))), ...doc]
  const members = [...childrenOf(body, 'body'), ...childrenOf(body, 'members')]
    .filter((member) => member['computed'] !== true)
    .map((member) => renderMember(text, member))
  const header = plain(text.slice(statement.start, body.start).trim()).replace(/:$/, '')
  return [fenced(header), ...doc, ...(members.length === 0 ? [] : [members.join('\n')])]
}

/** These come first, and the other names follow in alphabetical order. */
const leading = ['Cluster', 'Bucket', 'Cache']
const rankOf = (name: string) => (leading.includes(name) ? leading.indexOf(name) : leading.length)

function renderEntry(specifier: string, declarations: readonly Declaration[]): string[] {
  const names = [...new Set(declarations.map(({ name }) => name))].sort(
    (a, b) => rankOf(a) - rankOf(b) || a.localeCompare(b, 'en'),
  )
  const sections = names.flatMap((name) => {
    const namesakes = declarations.filter((it) => it.name === name)
    const isShown = (it: Node) => namesakes.length === 1 || bare(it).type !== 'TSTypeAliasDeclaration'
    return [
      `### ${name}`,
      ...namesakes.flatMap(({ text, statements }) =>
        statements.filter(isShown).flatMap((statement) => renderStatement(text, statement)),
      ),
    ]
  })
  return [`## ${specifier}`, ...sections]
}

export function apiReference(): string {
  return [...entryPoints()].flatMap(([specifier, found]) => renderEntry(specifier, found)).join('\n\n')
}

const advancedOptions = ['partitions', 'hash', 'gossipEveryMs', 'routing', 'clockEntries']

/** Renders the common or the advanced options that these interfaces declare, without their types. */
export function optionsList(interfaces: readonly string[], isAdvanced: boolean): string {
  const declarations = entryPoints().get('ringspun') ?? []
  const items = new Map<string | undefined, string>()
  for (const name of interfaces) {
    const { text, statements } = declarations.find((it) => it.name === name) as Declaration
    for (const member of childrenOf(bodyOf(statements[0] as Node), 'body')) {
      const option = nameOf(member['key'])
      if (advancedOptions.includes(option as string) !== isAdvanced) continue
      // A later interface may narrow the type of an option that is already listed.
      if (!items.has(option)) items.set(option, docBefore(text, member.start).paragraphs.join(' '))
    }
  }
  return [...items].map(([option, description]) => `- **\`${option}\`**: ${description}`).join('\n')
}
