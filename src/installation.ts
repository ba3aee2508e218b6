// Finds the programs (program.ts) of the release that this thread has loaded. It uses the installed files
// while they are unchanged, and afterwards their private copy (base/system/private-copy.ts).
//
// Invariant: a process never loads a program of another release.

import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { crc32 } from 'node:zlib'
import { RingspunError } from './base/errors.js'
import { openCopiesFolder, PrivateCopy, renewEveryMs, stampOf } from './base/system/private-copy.js'
import { setInterval } from './base/system/real-time.js'
import { nodeRest, programList } from './program.js'
import { version } from './version.js'

class Installation {
  private readonly program = fileURLToPath(nodeRest())
  private readonly dist = dirname(this.program)
  readonly stamp = stampOf(this.program)
  private copy: PrivateCopy | undefined

  get id(): string {
    return [this.dist, `${this.stamp}`].map((part) => crc32(part).toString(16).padStart(8, '0')).join('')
  }

  private readonly isInstalled = (): boolean => stampOf(this.program) === this.stamp

  /** Returns the reason if there is no copy, although there should be one. */
  keepCopy(): string | undefined {
    try {
      if (this.copy?.isIntact !== true) this.copy = this.findOrCreateCopy()
      this.copy?.renew()
      return undefined
    } catch (error) {
      return (error as Error).message
    }
  }

  private findOrCreateCopy(): PrivateCopy | undefined {
    // A holder may itself have been started from a copy.
    const own = PrivateCopy.open(join(this.dist, '..', '..', '..'))
    if (own?.dist === this.dist) return own
    // Yarn's Plug'n'Play has no node_modules to copy, and never changes a package in place.
    const folder = process.versions['pnp'] === undefined ? openCopiesFolder() : undefined
    if (folder === undefined) return undefined
    const copies = PrivateCopy.find(folder, this.id)
    if (!this.isInstalled()) return copies.at(-1)
    const current = copies.find((copy) => copy.equalsInstalled)
    return current ?? PrivateCopy.create(folder, this.id, fileURLToPath(programList()), this.isInstalled)
  }

  locate(installed: URL): URL {
    if (this.isInstalled() && this.copy?.equalsInstalled !== false) return installed
    this.keepCopy()
    if (this.copy?.isIntact)
      return pathToFileURL(join(this.copy.dist, relative(this.dist, fileURLToPath(installed))))
    if (this.installedVersion() === version && existsSync(installed)) return installed
    throw packageChanged()
  }

  private installedVersion(): unknown {
    try {
      return JSON.parse(readFileSync(programList(), 'utf8')).version
    } catch {
      return undefined
    }
  }
}

function currentInstallation(): Installation | undefined {
  try {
    const found = new Installation()
    return found.stamp === undefined ? undefined : found
  } catch {
    // A CommonJS bundle has no `import.meta.url`.
    return undefined
  }
}

/** Undefined inside an application's bundle, which has no programs next to it. */
const installation = currentInstallation()
export const isBundled = installation === undefined
let renewal: NodeJS.Timeout | undefined

export function packageChanged(): RingspunError {
  return new RingspunError(
    'package-changed',
    'ringspun was replaced or removed after this process had loaded it',
  )
}

/** Returns the folder for V8's code cache, which is next to the private copy. */
export function openCodeFolder(): string | undefined {
  if (installation === undefined) return undefined
  try {
    const parent = openCopiesFolder()
    if (parent === undefined) return undefined
    const folder = join(parent, `${installation.id}-code${Number.parseInt(process.versions.node, 10)}`)
    mkdirSync(folder, { recursive: true })
    return folder
  } catch {
    // Programs also run without a cache.
    return undefined
  }
}

/** Call this when a cluster opens. Only the first process of an installation has to copy anything. */
export function keepPrograms(log: (level: 'info', text: string) => void): void {
  if (installation === undefined || renewal !== undefined) return
  renewal = setInterval(() => installation.keepCopy(), renewEveryMs).unref()
  const obstacle = installation.keepCopy()
  if (obstacle !== undefined)
    log(
      'info',
      `this process depends on the installed files of ringspun, which cannot be copied: ${obstacle}`,
    )
}

export function findProgram(program: () => URL): URL {
  const found = installation?.locate(program())
  if (found !== undefined && existsSync(found)) return found
  throw new RingspunError(
    'bundled',
    'ringspun has been bundled, and cannot find the programs for its threads',
  )
}
