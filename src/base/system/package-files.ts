// Lists the files that ringspun's programs need at run time, including those of their dependencies.
//
// Invariant: the targets form a plain node_modules tree, whichever package manager installed the sources.

import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

export interface PackageFile {
  readonly source: string
  /** Relative to the root of the copy. */
  readonly target: string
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

export function listPackageFiles(manifestPath: string): PackageFile[] {
  const dist = dirname(manifestPath)
  const { files, packages } = JSON.parse(readFileSync(manifestPath, 'utf8')) as Manifest
  const own = files.map((name) => ({ source: join(dist, name), target: join(distTarget, name) }))
  return [...own, ...packages.flatMap((name) => filesOfPackage(name, [dist], ''))]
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
  return [...filesIn({ source: folder, target }), ...nested]
}

function filesIn({ source, target }: PackageFile): PackageFile[] {
  const isOtherPlatform = (name: string) =>
    source.endsWith('prebuilds') && !name.startsWith(`${process.platform}-${process.arch}`)
  return readdirSync(source, { withFileTypes: true }).flatMap((entry) => {
    const { name } = entry
    const file = { source: join(source, name), target: join(target, name) }
    if (!entry.isDirectory()) return loadable.test(name) ? file : []
    return unusedFolders.has(name) || isOtherPlatform(name) ? [] : filesIn(file)
  })
}
