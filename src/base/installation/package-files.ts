// Lists the files that ringspun's programs need at run time, including those of their dependencies, and
// identifies them by content. The checksums detect accidents, not attacks.
//
// Invariant: the targets form a plain node_modules tree, whichever package manager installed the sources.

import { createHash } from 'node:crypto'
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  realpathSync,
  statSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { attempt } from '../system/attempt.js'

export interface PackageFile {
  readonly source: string
  /** Relative to the root of the copy. */
  readonly target: string
  readonly checksum: string
}

/** The contents of dist/programs.json, which scripts/build.mjs writes. */
interface Manifest {
  /** Relative to dist/. */
  readonly files: readonly string[]
  readonly packages: readonly string[]
}

type Dependencies = Partial<Record<'dependencies' | 'optionalDependencies', object>>

export const distTarget = join('node_modules', 'ringspun', 'dist')

const loadable = /\.([cm]?js|json|node)$/
const unusedFolders: ReadonlySet<string> = new Set([
  'node_modules',
  'test',
  'tests',
  'benchmark',
  'doc',
  'docs',
])

const manifestOf = (dist: string): Manifest => JSON.parse(readFileSync(join(dist, 'programs.json'), 'utf8'))

export function listPrograms(dist: string): PackageFile[] {
  return manifestOf(dist).files.flatMap((name) => fileAt(join(dist, name), join(distTarget, name)))
}

export function listDependencies(dist: string): PackageFile[] {
  return manifestOf(dist).packages.flatMap((name) => filesOfPackage(name, [dist], ''))
}

export function idOf(files: readonly PackageFile[]): string {
  const lines = files.map(({ target, checksum }) => `${target} ${checksum}`).sort()
  return createHash('sha256').update(lines.join('\n')).digest('hex').slice(0, 16)
}

/** A file that can no longer be read counts as changed. */
export function isUnchanged({ source, checksum }: PackageFile): boolean {
  return attempt(() => checksumOf(source) === checksum) ?? false
}

const checksums = new Map<string, { readonly stamp: string; readonly checksum: string }>()
const chunk = Buffer.allocUnsafeSlow(64 * 1024)

/** Returns undefined if the file is missing. A file is read again only after its metadata has changed. */
export function checksumOf(path: string): string | undefined {
  const found = statSync(path, { throwIfNoEntry: false })
  if (found === undefined) return undefined
  const stamp = `${found.ino} ${found.size} ${found.ctimeMs}`
  if (checksums.get(path)?.stamp !== stamp) {
    const file = openSync(path, 'r')
    try {
      const read = () => readSync(file, chunk, 0, chunk.length, null)
      let sum = 0
      for (let bytes = read(); bytes > 0; bytes = read()) sum = crc32(chunk.subarray(0, bytes), sum)
      checksums.set(path, { stamp, checksum: `${found.size} ${sum}` })
    } finally {
      closeSync(file)
    }
  }
  return checksums.get(path)?.checksum
}

function fileAt(source: string, target: string): PackageFile[] {
  const checksum = checksumOf(source)
  return checksum === undefined ? [] : [{ source, target, checksum }]
}

/** Each package is nested in the one that needs it, so versions cannot collide. It may be missing. */
function filesOfPackage(name: string, dependents: readonly string[], parentTarget: string): PackageFile[] {
  const searched = createRequire(join(dependents.at(-1) as string, 'index.js')).resolve.paths(name) ?? []
  const found = searched
    .map((each) => join(each, name))
    .find((each) => existsSync(join(each, 'package.json')))
  const folder = found && realpathSync(found)
  if (folder === undefined || dependents.includes(folder)) return []
  const target = join(parentTarget, 'node_modules', name)
  const needs = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Dependencies
  const names = Object.keys({ ...needs.dependencies, ...needs.optionalDependencies })
  const nested = names.flatMap((each) => filesOfPackage(each, [...dependents, folder], target))
  return [...filesIn(folder, target), ...nested]
}

function filesIn(source: string, target: string): PackageFile[] {
  const isOtherPlatform = (name: string) =>
    source.endsWith('prebuilds') && !name.startsWith(`${process.platform}-${process.arch}`)
  return readdirSync(source, { withFileTypes: true }).flatMap((entry) => {
    const { name } = entry
    const paths = [join(source, name), join(target, name)] as const
    if (!entry.isDirectory()) return loadable.test(name) ? fileAt(...paths) : []
    return unusedFolders.has(name) || isOtherPlatform(name) ? [] : filesIn(...paths)
  })
}
