// Keeps a copy of one installation of ringspun in the user's cache folder, for the threads and holders that
// a process starts after a package manager has replaced or removed the installed files.
//
//     CACHE/ringspun/ID-N/files.json, node_modules/...       N counts up if a copy is outdated or incomplete
//     CACHE/ringspun/ID-codeVERSION/...                      V8's code cache for one version of Node.js
//
// The copy is code. It is not in the data directory, which may come from elsewhere, and not in the temporary
// folder, where another user could supply a missing optional package from a parent folder.
//
// Invariants: only its owner can write to a copy. It is complete when it gets its name, and never changes.

import {
  accessSync,
  constants,
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, isAbsolute, join, resolve } from 'node:path'
import { distTarget, listPackageFiles, type PackageFile } from './package-files.js'

/** A process renews its copy this often, and a copy is removed after it has missed several renewals. */
export const renewEveryMs = 1_200_000
const unusedMsMax = 3 * 3_600_000
const listFile = 'files.json'
const copyName = /^[0-9a-f]{16}-\w+$/

interface CopiedFile extends PackageFile {
  readonly bytes: number
  readonly stamp: string
}

/** Changes whenever the file is replaced or modified. Returns undefined if the file is missing. */
export function stampOf(path: string): string | undefined {
  const found = statSync(path, { throwIfNoEntry: false })
  return found && `${found.ino} ${found.size} ${found.ctimeMs}`
}

/** Returns undefined if the user has turned copies off. Throws if the folder is unusable or not private. */
export function openCopiesFolder(): string | undefined {
  const { RINGSPUN_CACHE_DIR: chosen, XDG_CACHE_HOME: usual, LOCALAPPDATA: onWindows } = process.env
  if (chosen === 'off') return undefined
  const folder = join(chosen ? resolve(chosen) : usual || onWindows || join(homedir(), '.cache'), 'ringspun')
  if (!isAbsolute(folder)) throw new Error('the user has no home folder')
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const { uid, mode } = lstatSync(folder)
  // Windows reports neither owners nor modes.
  if (process.geteuid !== undefined && (uid !== process.geteuid() || (mode & 0o077) !== 0))
    throw new Error(`other users have access to ${folder}`)
  return folder
}

export class PrivateCopy {
  /** The counterpart of the installed dist/ folder. */
  readonly dist: string
  private readonly root: string
  private readonly files: readonly CopiedFile[]

  private constructor(root: string, files: readonly CopiedFile[]) {
    this.root = root
    this.files = files
    this.dist = join(root, distTarget)
  }

  /** Returns undefined unless there is an intact copy at this path. */
  static open(root: string): PrivateCopy | undefined {
    try {
      const copy = new PrivateCopy(root, JSON.parse(readFileSync(join(root, listFile), 'utf8')))
      return copy.isIntact ? copy : undefined
    } catch {
      return undefined
    }
  }

  /** Returns the intact copies of an installation. */
  static find(folder: string, id: string): PrivateCopy[] {
    const names = readdirSync(folder).filter((name) => new RegExp(`^${id}-\\d+$`).test(name))
    return names.flatMap((name) => PrivateCopy.open(join(folder, name)) ?? [])
  }

  /** `isInstalled` tells whether the installation still is the one with this ID. */
  static create(folder: string, id: string, manifest: string, isInstalled: () => boolean): PrivateCopy {
    const draft = mkdtempSync(join(folder, `${id}-draft`))
    try {
      const files = listPackageFiles(manifest).map((file) => copyInto(draft, file))
      writeFileSync(join(draft, listFile), JSON.stringify(files), { mode: 0o500 })
      // This fails on a file system that is mounted with noexec, from which no native addon would load.
      accessSync(join(draft, listFile), constants.X_OK)
      if (!isInstalled() || !new PrivateCopy(draft, files).equalsInstalled)
        throw new Error('the installed files changed while they were copied')
      for (let number = 0; ; number++) {
        const root = join(folder, `${id}-${number}`)
        if (tryRename(draft, root)) return new PrivateCopy(root, files)
        // Another process may have been faster.
        const other = PrivateCopy.open(root)
        if (other?.equalsInstalled) return other
      }
    } finally {
      rmSync(draft, { recursive: true, force: true })
    }
  }

  /** The files are not fsynced, and the user may empty the cache folder at any time. */
  get isIntact(): boolean {
    const sizeOf = (target: string) => statSync(join(this.root, target), { throwIfNoEntry: false })?.size
    return this.files.every(({ target, bytes }) => sizeOf(target) === bytes)
  }

  get equalsInstalled(): boolean {
    return this.files.every(({ source, stamp }) => stampOf(source) === stamp)
  }

  /** Marks this copy as in use, and removes those that no process has renewed for a long time. */
  renew(): void {
    const folder = dirname(this.root)
    const { atime, mtime } = lstatSync(this.root)
    // The file system supplies the time, because an application's tests may fake the clock.
    utimesSync(this.root, atime, mtime)
    const unusedSince = lstatSync(this.root).ctimeMs - unusedMsMax
    const ownCode = basename(this.root).replace(/\d+$/, 'code')
    for (const name of readdirSync(folder)) {
      if (!copyName.test(name) || name.startsWith(ownCode)) continue
      const renewedAt = lstatSync(join(folder, name), { throwIfNoEntry: false })?.ctimeMs ?? 0
      if (renewedAt < unusedSince) rmSync(join(folder, name), { recursive: true, force: true })
    }
  }
}

/** A hard link would be cheaper, but would follow a file that is overwritten in place. */
function copyInto(root: string, { source, target }: PackageFile): CopiedFile {
  const stamp = stampOf(source) as string
  const path = join(root, target)
  mkdirSync(dirname(path), { recursive: true })
  copyFileSync(source, path, constants.COPYFILE_FICLONE)
  return { source, target, stamp, bytes: statSync(path).size }
}

/** Returns false if the name is taken. */
function tryRename(from: string, to: string): boolean {
  try {
    renameSync(from, to)
    return true
  } catch (error) {
    if (existsSync(to)) return false
    throw error
  }
}
