// Enforces the conventions that biome.json cannot express, such as layers, purity and the names of messages.
// Every failure names the file, the line and the remedy. The tables are in test/tidy/rules.ts.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { errorTable } from '../../dist/base/errors.js'
import { limits } from '../../dist/base/limits.js'
import { version } from '../../dist/base/version.js'
import { filesNamed, pathsNamed, proseOf } from './comments.js'
import {
  fileLinesMax,
  functionLinesMax,
  guardedModules,
  impureMembers,
  impureNames,
  isPure,
  type Layer,
  lastSimulatedLayer,
  layerOf,
  layers,
  lineWidthMax,
  mayWait,
  openingLinesMax,
  publicFaces,
  pureImports,
  seams,
  sharedMemoryFile,
  timerNames,
  unseededMembers,
} from './rules.js'
import {
  codeLines,
  declaredFunctions,
  filesOf,
  functionsOf,
  importsOf,
  isNode,
  type Node,
  nameOf,
  place,
  resolveImport,
  root,
  type Source,
  sourceOf,
  visit,
} from './sources.js'

/** The developers' simulators follow the rules of the source. */
const src = filesOf(['src', 'test/simulation'], ['.ts']).map(sourceOf)
const others = filesOf(['test', 'bench', 'scripts', 'examples'], ['.ts', '.mjs'])
  .map(sourceOf)
  .filter((source) => !src.includes(source))
const everything = [...src, ...others]
const pure = src.filter(({ path }) => isPure(path))

/** Expects no violations, and otherwise shows one per line. */
function expectNone(faults: readonly string[]): void {
  expect(faults.join('\n')).toBe('')
}

describe('imports', () => {
  it('every source file belongs to a known layer', () => {
    expect(src.length).toBeGreaterThan(50)
    const lost = src.filter(({ path }) => layerOf(path) === undefined)
    expectNone(
      lost.map(({ path }) => `${path}:1 is in no layer of test/tidy/rules.ts: move it, or add its folder`),
    )
  })

  it('the folders of the cache import in one direction', () => {
    const order = ['api', 'thread', 'store', 'changes', 'tier', 'loading', 'reads', 'memoize']
    const rankOf = (path: string) => {
      const [, folder] = /^src\/client\/cache\/(?:([a-z]+)\/)?/.exec(path) ?? [undefined, 'none']
      return folder === undefined ? order.length : order.indexOf(folder)
    }
    expectNone(
      src
        .filter(({ path }) => path.startsWith('src/client/cache/'))
        .flatMap((source) =>
          importsOf(source)
            .filter(({ from }) => from.startsWith('.'))
            .filter(({ from }) => rankOf(resolveImport(source, from)) > rankOf(source.path))
            .map(({ from, at }) => `${place(source, at)} imports ${from}, which is in a later folder`),
        ),
    )
  })

  it('a file imports only from its own layer and earlier ones', () => {
    const faults: string[] = []
    for (const source of src) {
      const own = layers.indexOf(layerOf(source.path) as Layer)
      for (const { from, at } of importsOf(source)) {
        if (!from.startsWith('.')) continue
        const target = resolveImport(source, from)
        const layer = layerOf(target)
        if (layer !== undefined && layers.indexOf(layer) <= own) continue
        faults.push(
          `${place(source, at)} imports ${target}, which is in a later layer: inject it, or move the shared code to an earlier layer`,
        )
      }
    }
    expectNone(faults)
  })

  it('only the designated layers import threads, files, sockets and native code', () => {
    const faults: string[] = []
    for (const source of src) {
      for (const { from, at } of importsOf(source)) {
        const allowed = guardedModules[from.startsWith('.') ? resolveImport(source, from) : from]
        if (allowed === undefined || allowed.includes(layerOf(source.path) as Layer)) continue
        faults.push(
          `${place(source, at)} imports ${from}: only ${allowed.join(' and ')} may import it, so inject it instead`,
        )
      }
    }
    expectNone(faults)
  })

  const toolImports = others
    .filter(({ path }) => /^(bench|scripts)\//.test(path))
    .flatMap((source) =>
      importsOf(source)
        .filter(({ from }) => /^\..*\.mjs$/.test(from))
        .map(({ from, at }) => ({ where: place(source, at), target: resolveImport(source, from) })),
    )

  it('scripts do not import from the benchmarks', () => {
    const wrong = toolImports.filter(
      ({ where, target }) => where.startsWith('scripts/') && target.startsWith('bench/'),
    )
    expectNone(
      wrong.map(({ where, target }) => `${where} imports ${target}: move the shared code to scripts/`),
    )
  })

  it('every module that a benchmark imports exists', () => {
    const imports = toolImports.filter(({ where }) => where.startsWith('bench/'))
    expect(imports.length).toBeGreaterThan(50)
    const missing = imports.filter(({ target }) => !others.some(({ path }) => path === target))
    expectNone(
      missing.map(({ where, target }) => `${where} imports ${target}, which does not exist: update the path`),
    )
  })

  // Biome's noBarrelFile ignores re-exported types.
  it('only the public entry points re-export from other files', () => {
    const faults: string[] = []
    for (const source of src) {
      if (publicFaces.includes(source.path)) continue
      for (const { isExport, at } of importsOf(source)) {
        if (isExport)
          faults.push(`${place(source, at)} re-exports from another file: import from that file directly`)
      }
    }
    expectNone(faults)
  })
})

const documents = [
  ...filesOf(['docs', 'examples', 'scripts'], ['.md']),
  'README.md',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
]

describe('comments', () => {
  it(`no comment is wider than ${lineWidthMax} columns`, () => {
    const wideLine = new RegExp(`^.{${lineWidthMax + 1},}`, 'gm')
    const faults = everything.flatMap((source) =>
      [...source.text.matchAll(wideLine)]
        .filter(({ index, 0: line }) => /[^¦\s]/.test(proseOf(source).slice(index, index + line.length)))
        .map(({ index }) => `${place(source, index)} is too wide: wrap it`),
    )
    expectNone(faults)
  })

  it('every file that a comment names exists', () => {
    const folders = [...new Set(src.map(({ path }) => path.split('/')[1] as string))]
    const paths = [...everything.map(({ path }) => path), ...documents]
    const exists = (name: RegExp) => paths.some((path) => name.test(path))
    expectNone(
      everything.flatMap((source) =>
        filesNamed(proseOf(source), folders)
          .filter(({ text }) => !exists(pathsNamed(text)))
          .map(
            ({ at, text }) =>
              `${place(source, at)} names ${text}, which does not exist: update the reference`,
          ),
      ),
    )
  })
})

describe('purity', () => {
  it('the pure folders import nothing that has side effects', () => {
    const faults: string[] = []
    for (const source of pure) {
      for (const { from, names, at } of importsOf(source)) {
        if (from.startsWith('.')) continue
        const allowed = pureImports[from] ?? []
        const wrong = names.length === 0 ? [from] : names.filter((name) => !allowed.includes(name))
        if (wrong.length === 0) continue
        faults.push(
          `${place(source, at)} imports ${wrong.join(', ')} from ${from}: inject it (runtime/ports.ts)`,
        )
      }
    }
    expectNone(faults)
  })

  it('the pure folders use no clock, timer, promise or randomness', () => {
    expect(pure.length).toBeGreaterThan(30)
    expectNone(pure.flatMap(impurities))
  })

  it('the library reads clocks and draws random numbers only through its seams', () => {
    const simulated = layers.slice(0, layers.indexOf(lastSimulatedLayer) + 1)
    const library = src.filter(({ path }) => simulated.includes(layerOf(path) as Layer))
    const isSeam = ({ path }: Source) => seams.includes(path)
    expect(library.filter(isSeam).flatMap(bypasses).length).toBeGreaterThan(seams.length)
    expectNone(library.filter((source) => !isSeam(source)).flatMap(bypasses))
  })
})

function bypasses(source: Source): string[] {
  const faults: string[] = []
  const fault = (node: Node, what: string) =>
    faults.push(`${place(source, node)} uses ${what}: import it from one of ${seams.join(', ')}`)
  const imports = importsOf(source)
  for (const { from, names, at } of imports) {
    const isRandom = from === 'node:crypto' && (names.length === 0 || /random/i.test(names.join()))
    if (isRandom || /^node:(timers|perf_hooks)/.test(from)) fault(at, from)
  }
  const globals = timerNames.filter((name) => !imports.some(({ names }) => names.includes(name)))
  visit(source.program, (node, _parent, field) => {
    const member = node.type === 'MemberExpression' && `${nameOf(node['object'])}.${nameOf(node['property'])}`
    if (member && unseededMembers.test(member)) fault(node, member)
    const isUsed = node.type === 'Identifier' && (field === 'callee' || field === 'object')
    if (isUsed && globals.includes(nameOf(node) as string)) fault(node, nameOf(node) as string)
    const isDate = node.type === 'NewExpression' && nameOf(node['callee']) === 'Date'
    if (isDate && (node['arguments'] as readonly Node[]).length === 0) fault(node, 'new Date()')
  })
  return faults
}

function impurities(source: Source): string[] {
  const faults: string[] = []
  const fault = (node: Node, what: string, remedy: string) =>
    faults.push(`${place(source, node)} uses ${what}: ${remedy}`)
  const isPatient = mayWait(source.path)
  visit(source.program, (node, parent, field) => {
    if (node.type === 'Identifier') {
      const name = nameOf(node) as string
      if (isPatient && name === 'Promise') return
      const isMember = (field === 'property' || field === 'key') && parent?.['computed'] !== true
      const remedy = Object.hasOwn(impureNames, name) && !isMember ? impureNames[name] : undefined
      if (remedy !== undefined) fault(node, name, remedy)
    } else if (node.type === 'MemberExpression') {
      const [object, member] = [nameOf(node['object']), nameOf(node['property'])]
      for (const [banned, bannedMember, remedy] of impureMembers) {
        if (object === banned && member === bannedMember) fault(node, `${banned}.${bannedMember}`, remedy)
      }
      if (member === 'localeCompare') fault(node, 'localeCompare', 'compare with < and >: locales differ')
    } else if (!isPatient && (node['async'] === true || node.type === 'AwaitExpression')) {
      fault(node, 'async', 'a handler never waits, so respond with a message or a callback')
    }
  })
  return faults
}

// Biome's size limits count comments and `describe` blocks, but not signatures or template literals.
describe('size limits', () => {
  it(`no file has more than ${fileLinesMax} lines`, () => {
    const long = everything.filter(({ lines }) => codeLines(lines) > fileLinesMax)
    expectNone(
      long.map(
        ({ path, lines }) =>
          `${path}:${fileLinesMax} has ${codeLines(lines)} lines of code: move a concept to its own file`,
      ),
    )
  })

  it(`no function has more than ${functionLinesMax} lines`, () => {
    const faults = everything.flatMap((source) =>
      functionsOf(source)
        .filter(({ lines }) => lines > functionLinesMax)
        .map(
          ({ node, name, lines }) => `${place(source, node)} ${name} has ${lines} lines: extract a function`,
        ),
    )
    expectNone(faults)
  })
})

describe('style', () => {
  it('every file starts with a header comment', () => {
    const faults: string[] = []
    for (const { path, lines } of everything) {
      const begin = lines[0]?.startsWith('#!') ? 1 : 0
      const length = lines.slice(begin).findIndex((line) => !/^(\/\/|\/?\*| \*)/.test(line))
      if (length === 0)
        faults.push(
          `${path}:${begin + 1} has no header comment: state its job, its section of the paper and its invariants`,
        )
      if (length > openingLinesMax)
        faults.push(`${path}:1 has a header of ${length} lines: the limit is ${openingLinesMax}`)
    }
    expectNone(faults)
  })

  it('ambient modules and enums are declared only in .d.ts files', () => {
    const ambient = /^\s*(export )?declare (global|module|namespace|(const )?enum)\b/m
    const wrong = src.filter(({ path, text }) => !path.endsWith('.d.ts') && ambient.test(text))
    expectNone(wrong.map(({ path }) => `${path}:1 has an ambient declaration: move it to a .d.ts file`))
  })
})

it('no system test scales its runs, because repeated rounds belong to the long tests', () => {
  const repeating = everything.filter(
    ({ path, text }) => path.includes('.system.') && /\/runs\.js/.test(text),
  )
  expectNone(repeating.map(({ path }) => `${path} scales its runs: rename it to *.long.test.ts`))
})

/** Earlier releases send these type strings, so they could not be renamed along with their interfaces. */
const interfaceNames: Record<string, string> = {
  'put-answered': 'PutResponse',
  'get-answered': 'GetResponse',
  'scan-answered': 'ScanResponse',
  'range-answered': 'RangeResponse',
  'audit-answered': 'AuditResponse',
  tally: 'CountRequest',
  'tally-answered': 'CountResponse',
  'tally-failed': 'CountFailed',
  'fetch-accounts': 'FetchKeyStats',
  'accounts-fetched': 'KeyStatsFetched',
  'accounts-failed': 'KeyStatsFailed',
  'copies-changed': 'ReplicaCountsChanged',
  'raise-copies': 'UpdateReplicaCount',
  'raise-copies-due': 'UpdateReplicaCountDue',
  'replicate-run': 'ReplicationBatch',
  'run-stored': 'ReplicationBatchStored',
  'run-failed': 'ReplicationBatchFailed',
}

describe('message types, interfaces and handlers share their names', () => {
  const messages = messagesOf(filesOf(['src/core/protocol'], ['.ts']).map(sourceOf))
  const understood = unionsOf(sourceOf('src/core/protocol/envelope.ts'))

  it('the type string of a message matches the name of its interface', () => {
    expect(messages.size).toBeGreaterThan(20)
    const wrong = [...messages].filter(([name, { type }]) => (interfaceNames[type] ?? pascal(type)) !== name)
    expectNone(
      wrong.map(([name, { type, at }]) => `${at} ${name} has the type '${type}': make the two names match`),
    )
  })

  it('every message is accepted by some actor', () => {
    const heard = new Set([...understood.values()].flat())
    const lost = [...messages].filter(([name]) => !heard.has(name))
    expectNone(
      lost.map(
        ([name, { at }]) =>
          `${at} no actor accepts ${name}: add it to a union in src/core/protocol/envelope.ts, or remove it`,
      ),
    )
  })

  it('a message is handled by the function with its name, in the folder of its actor', () => {
    const faults: string[] = []
    const folders = filesOf(['src/actors'], ['.ts']).map((path) => path.split('/')[2] as string)
    const actors = new Set(folders.filter((name) => !name.endsWith('.ts')))
    for (const actor of actors) {
      const names = understood.get(`${pascal(actor)}Message`) ?? []
      expect(names.length, actor).toBeGreaterThan(0)
      const files = filesOf([`src/actors/${actor}`], ['.ts']).map(sourceOf)
      const handlers = new Set(files.flatMap(declaredFunctions))
      // Instead of a handler, a response may have an entry under its type in the table of each request that
      // expects it.
      const answers = files.find(({ path }) => path.endsWith('/responses.ts'))?.text ?? ''
      for (const name of names) {
        const type = messages.get(name)?.type ?? ''
        const wanted = name.charAt(0).toLowerCase() + name.slice(1)
        if (!handlers.has(wanted) && !new RegExp(`[{\\n] +'?${type}'?[:(]`).test(answers))
          faults.push(
            `src/actors/${actor}/${actor}.ts:1 '${type}' has no handler: write the function ${wanted}`,
          )
      }
    }
    expectNone(faults)
  })
})

interface MessageFound {
  readonly type: string
  readonly at: string
}

/** Finds the interfaces whose `type` is a string literal, by name. */
function messagesOf(files: readonly Source[]): Map<string, MessageFound> {
  const found = new Map<string, MessageFound>()
  for (const source of files) {
    visit(source.program, (node) => {
      if (node.type !== 'TSInterfaceDeclaration') return
      const { body } = node['body'] as unknown as { body: readonly Node[] }
      for (const member of body) {
        const annotation = (member['typeAnnotation'] as Node | undefined)?.['typeAnnotation'] as
          | Node
          | undefined
        const literal = annotation?.['literal']
        if (nameOf(member['key']) !== 'type' || !isNode(literal)) continue
        found.set(nameOf(node['id']) as string, { type: nameOf(literal) as string, at: place(source, node) })
      }
    })
  }
  return found
}

/** Returns the member names of each union type. Nested unions are flattened. */
function unionsOf(source: Source): Map<string, string[]> {
  const found = new Map<string, string[]>()
  visit(source.program, (node) => {
    if (node.type !== 'TSTypeAliasDeclaration') return
    const value = node['typeAnnotation'] as Node
    const members = value.type === 'TSUnionType' ? (value['types'] as readonly Node[]) : [value]
    const names = members.flatMap((member) => nameOf(member['typeName']) ?? [])
    found.set(nameOf(node['id']) as string, names)
  })
  for (const [name, members] of found)
    found.set(
      name,
      members.flatMap((member) => found.get(member) ?? member),
    )
  return found
}

function pascal(kebab: string): string {
  return kebab.replace(/(^|-)([a-z0-9])/g, (_all, _dash, letter: string) => letter.toUpperCase())
}

describe('single sources of truth', () => {
  const texts = src.filter(({ path }) => /^src\/(?!base\/(errors|limits)\.ts)/.test(path))

  it('one file allocates shared memory', () => {
    const faults: string[] = []
    for (const source of src) {
      visit(source.program, (node) => {
        const made = node.type === 'NewExpression' ? nameOf(node['callee']) : undefined
        if (made === 'SharedArrayBuffer' && source.path !== sharedMemoryFile)
          faults.push(`${place(source, node)} allocates shared memory: call createSharedMemory`)
      })
    }
    expectNone(faults)
  })

  it('the command line prints through one file, which escapes user data', () => {
    // A backup or an export on standard output is data for another program, and stays unchanged.
    const allowed = ['src/cli/terminal/output.ts', 'src/cli/recovery/backup-file.ts']
    const commands = src.filter(({ path }) => path.startsWith('src/cli/') && !allowed.includes(path))
    const direct = commands.filter(({ text }) => /\bstd(out|err)\)?\.write\(/.test(text))
    expectNone(direct.map(({ path }) => `${path}:1 writes to the terminal: call a function of output.ts`))
  })

  it('the version matches package.json and appears in the changelog', () => {
    const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
    expect(version).toBe(manifest.version)
    expect(readFileSync(join(root, 'CHANGELOG.md'), 'utf8')).toContain(`## [${version}]`)
  })

  it('every error code is raised somewhere', () => {
    const raised = new Set<string>()
    for (const { program } of texts) {
      visit(program, (node) => {
        if (node.type === 'Literal' && typeof node['value'] === 'string') raised.add(node['value'])
      })
    }
    const idle = Object.keys(errorTable).filter((code) => !raised.has(code))
    expectNone(idle.map((code) => `src/base/errors.ts:1 nothing raises '${code}': remove it from the table`))
  })

  it('every limit is enforced', () => {
    const idle = Object.keys(limits).filter(
      (name) => !texts.some(({ text }) => text.includes(`limits.${name}`)),
    )
    expectNone(idle.map((name) => `src/base/limits.ts:1 nothing enforces ${name}: enforce it, or remove it`))
  })
})
