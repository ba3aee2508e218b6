// Finds the programs (program.ts) of the build that this thread has loaded. It uses the installed files while
// their content is unchanged, and otherwise their private copy (base/installation/private-copy.ts).
//
// Invariant: a process never loads a program of another build.

import { existsSync, mkdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { nodeRest, programList } from '../../program.js'
import { packageChanged, RingspunError } from '../errors.js'
import { attempt } from '../system/attempt.js'
import { resolvePackagesFrom } from '../system/load-package.js'
import { setInterval } from '../system/real-time.js'
import { idOf, isUnchanged, listDependencies, listPrograms, type PackageFile } from './package-files.js'
import { chosenCacheFolder, findCopy, keepCopy, openCopiesFolder, renewEveryMs } from './private-copy.js'

function readInstallation(): { dist?: string; programs: PackageFile[] } {
  try {
    const dist = dirname(fileURLToPath(programList()))
    return { dist, programs: listPrograms(dist) }
  } catch {
    // An application's bundle has no programs next to it.
    return { programs: [] }
  }
}

const { dist, programs } = readInstallation()
/** They are much larger than the programs, so only `keepPrograms` reads them. */
let dependencies: PackageFile[] | undefined
let renewal: NodeJS.Timeout | undefined

if (dist === undefined) resolvePackagesFrom(findBundlePackages)

/**
 * A bundle can use a directory if the native packages are installed next to it. Otherwise, a package that
 * fails to load is only a symptom, and this function throws `bundled`.
 */
function findBundlePackages(): URL {
  const isInstalled = (name: string) => attempt(() => createRequire(nodeRest()).resolve(name)) !== undefined
  if (['fs-native-extensions', 'koffi'].some(isInstalled)) return nodeRest()
  throw new RingspunError('bundled', 'ringspun has been bundled, and cannot find its native packages')
}

/** The folder from which this thread has loaded ringspun. */
export const installedAt: string | undefined = dist

export function areProgramsInstalled(): boolean {
  return programs.every(isUnchanged)
}

/** Identifies the code that this process's nodes would run. Call `keepPrograms` first. */
export function deploymentId(): string {
  return `${idOf(programs)}-${idOf(dependencies ?? [])} ${process.version}`
}

/** Returns the folder for the holder's code cache, which is next to the private copy. */
export function openCodeFolder(): string | undefined {
  return attempt(() => {
    const parent = openCopiesFolder()
    if (parent === undefined) return undefined
    const folder = join(parent, `${idOf(programs)}-code${Number.parseInt(process.versions.node, 10)}`)
    mkdirSync(folder, { recursive: true })
    return folder
  })
}

/** Call this when a cluster opens. One without `dir` keeps a copy only if the user has chosen a folder. */
export function keepPrograms(dir: string | undefined, log: (level: 'info', text: string) => void): void {
  if (dist === undefined || renewal !== undefined) return
  resolvePackagesFrom(() => findProgram(nodeRest))
  if (dir === undefined && chosenCacheFolder() === undefined) return
  const renew = (report?: typeof log) => {
    try {
      if (areProgramsInstalled()) dependencies ??= listDependencies(dist)
      if (dependencies !== undefined) keepCopy(programs, dependencies)
    } catch (error) {
      const { message } = error as Error
      report?.(
        'info',
        `this process depends on the installed files of ringspun, which cannot be copied: ${message}`,
      )
    }
  }
  renewal = setInterval(renew, renewEveryMs).unref()
  renew(log)
}

export function findProgram(program: () => URL): URL {
  if (dist === undefined)
    throw new RingspunError(
      'bundled',
      'ringspun has been bundled, and cannot find the programs for its threads',
    )
  if (areProgramsInstalled() && (dependencies ?? []).every(isUnchanged)) return program()
  const copy = findCopy(programs, dependencies)
  if (copy !== undefined) return pathToFileURL(join(copy, relative(dist, fileURLToPath(program()))))
  // An updated dependency is better than none.
  if (areProgramsInstalled() && dependencies?.every(({ source }) => existsSync(source))) return program()
  throw packageChanged()
}
