// Renders the API reference and the lists of the options page as Markdown, from the declarations and doc
// comments of the build. Each description appears on only one of the two pages.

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
  const declared = plain(oneLine(code.replaceAll(/\breadonly (?=\w+\??:)/g, '')))
  // The question mark already says that a property may be undefined.
  const signature = declared
    .replaceAll(/(\w\?: [\w']+) \| undefined;/g, '$1;')
    .replace(/^(\w+\?: (?:[^=]+|\(.+\))) \| undefined$/, '$1')
  const doc = docBefore(text, member.start)
  const [first, ...rest] = doc.paragraphs
  const paragraphs = [`- \`${signature}\`${first === undefined ? '' : `  \n${first}`}`, ...rest]
  const item = blocksOf({ ...doc, paragraphs }).join('\n\n')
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
  // A header without type parameters or a base type would only repeat the heading.
  const headers = /^interface \w+$/.test(header) ? [] : [fenced(header)]
  return [...headers, ...doc, ...(members.length === 0 ? [] : [members.join('\n')])]
}

/** These come first, and the other names follow in alphabetical order. */
const leading = ['Cluster', 'Bucket', 'Cache']
const rankOf = (name: string) => (leading.includes(name) ? leading.indexOf(name) : leading.length)

/** Replaces the examples in doc comments with spaces, which keeps the offsets of the declarations valid. */
function withoutExamples(text: string): string {
  return text.replaceAll(/@example[\s\S]*?(?=@defaultValue|\*\/)/g, (it) => it.replaceAll(/[^\n*]/g, ' '))
}

function renderEntry(specifier: string, declarations: readonly Declaration[]): string[] {
  const names = [...new Set(declarations.map(({ name }) => name))].sort(
    (a, b) => rankOf(a) - rankOf(b) || a.localeCompare(b, 'en'),
  )
  const sections = names.flatMap((name) => {
    const namesakes = declarations.filter((it) => it.name === name)
    const isShown = (it: Node) => namesakes.length === 1 || bare(it).type !== 'TSTypeAliasDeclaration'
    const body = namesakes
      .flatMap(({ text, statements }) => {
        // The examples of the other types would repeat the programs in the guides.
        const source = name === 'Cluster' ? text : withoutExamples(text)
        return statements.filter(isShown).flatMap((statement) => renderStatement(source, statement))
      })
      .join('\n\n')
    return [`### ${name}`, body]
  })
  return [`## ${specifier}`, ...sections]
}

function renderEntries(entries: Iterable<readonly [string, readonly Declaration[]]>): string {
  return [...entries].flatMap(([specifier, found]) => renderEntry(specifier, found)).join('\n\n')
}

/** Renders every export, for the tests that must cover all options and defaults. */
export const completeReference = (): string => renderEntries(entryPoints())

/** Renders the exports that applications use directly. */
export function apiReference(): string {
  const optionTypes = Object.values(optionLists).flat()
  return renderEntries(
    Array.from(entryPoints(), ([specifier, found]) => {
      const omitted = [...helperTypes, ...extensionTypes, ...(specifier === 'ringspun' ? optionTypes : [])]
      return [specifier, found.filter(({ name }) => !omitted.includes(name))] as const
    }),
  )
}

const namesIn = (text: string): string[] => text.trim().split(/\s+/)

/** Types that serve the compiler, that their name explains, or that only an adapter's library uses. */
const helperTypes = namesIn(`
  ByteStream CacheKey ClusterHandle Conflicts DataName ErrorCode ErrorDetails FieldOf IndexesOf Level Merge
  Millis NodeId OpenedCluster OpenOptions TransactionChanges TransactionKey TransactionValues TransactionWrite
  UntypedCache Answer BentocacheDriver BucketSource Durations ExpressRateLimitStore FastifyRateLimitStore
  Headers Hits Item JobCluster KeyvStore NatsConnection NextCacheEntry NextCacheHandler
  NextIncrementalCacheHandler NoConnection RateLimiterBatch RateLimiterClient SessionStore SetOptions
  StoreSource UndiciCacheKey UndiciCacheValue UndiciStore UnstorageDriver`)

/** The types with which to implement a custom home or tier. */
const extensionTypes = namesIn(`
  Home HomeEntry HomeKey HomeMessages HomeNews HomeUsage HomeWatch Revision
  Tier TierChange TierEntry TierSetOptions`)

const advancedOptions = ['partitions', 'hash', 'gossipEveryMs', 'routing', 'clockEntries']

/** The lists of the options page, each with the interfaces that declare its options. */
export const optionLists: Readonly<Record<string, readonly string[]>> = {
  cluster: ['ClusterOptions', 'SharedClusterOptions'],
  bucket: ['BucketProperties', 'BucketOptions'],
  request: ['RequestOptions'],
  read: ['ReadOptions'],
  write: ['WriteOptions'],
  put: ['PutOptions'],
  update: ['UpdateOptions'],
  advanced: ['ClusterOptions', 'BucketProperties'],
  delete: ['DeleteOptions'],
  listing: ['PrefixOptions', 'ScanOptions', 'PageOptions'],
}

function optionsOf(list: string, declarations: readonly Declaration[]) {
  const found: { option: string; member: Node; doc: Doc }[] = []
  for (const name of optionLists[list] ?? []) {
    const { text, statements } = declarations.find((it) => it.name === name) as Declaration
    for (const member of childrenOf(bodyOf(statements[0] as Node), 'body')) {
      const option = nameOf(member['key']) as string
      if (advancedOptions.includes(option) !== (list === 'advanced')) continue
      // A later interface may narrow the type of an option that is already listed.
      if (found.some((it) => it.option === option)) continue
      found.push({ option, member, doc: docBefore(text, member.start) })
    }
  }
  return found
}

/** Renders one list of the options page, without the types. */
export function optionsList(list: string): string {
  return optionsOf(list, entryPoints().get('ringspun') ?? [])
    .map(({ option, doc }) => `- **\`${option}\`**: ${doc.paragraphs.join(' ')}`)
    .join('\n')
}
