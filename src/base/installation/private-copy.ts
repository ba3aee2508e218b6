// Keeps a copy of one installation of ringspun in the user's cache folder, for the threads and holders that
// a process starts after a package manager has replaced or removed the installed files.
//
//     CACHE/ringspun/PROGRAMS-DEPENDENCIES/node_modules/...    named by the content of both
//     CACHE/ringspun/PROGRAMS-codeVERSION/...                  the holder's code cache for one Node.js
//
// The copy is code. It is not in the data directory, which may come from elsewhere, and not in the temporary
// folder, where another user could supply a missing optional package from a parent folder.
//
// Invariants: only its owner can write to a copy. Its content is verified before every use, so processes may
// write it concurrently and without fsync, and the user may delete it.

import * as fs from 'node:fs'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { attempt } from '../system/attempt.js'
import { randomUUID } from '../system/entropy.js'
import { checksumOf, distTarget, idOf, listDependencies, type PackageFile } from './package-files.js'

type Files = readonly PackageFile[]

/** A process renews its copy this often, and a copy is removed after it has missed several renewals. */
export const renewEveryMs = 1_200_000
export const unusedMsMax = 3 * 3_600_000
const copyName = /^[0-9a-f]{16}-\w+$/

export function chosenCacheFolder(): string | undefined {
  const chosen = process.env['RINGSPUN_CACHE_DIR']
  return chosen && chosen !== 'off' ? resolve(chosen) : undefined
}

/** Returns undefined if copies are turned off. Throws if the folder is unusable or not private. */
export function openCopiesFolder(mayCreate = true): string | undefined {
  const { RINGSPUN_CACHE_DIR: chosen, XDG_CACHE_HOME: usual, LOCALAPPDATA: onWindows } = process.env
  // Yarn's Plug'n'Play has no node_modules to copy, and never changes a package in place.
  if (chosen === 'off' || process.versions['pnp'] !== undefined) return undefined
  const cache = chosenCacheFolder() || usual || onWindows || join(homedir(), '.cache')
  if (!chosen && !(isAbsolute(cache) && fs.existsSync(dirname(cache))))
    throw new Error('the user has no home folder')
  const folder = join(cache, 'ringspun')
  // Windows reports neither owners nor modes.
  const user = process.geteuid?.()
  if (user !== undefined) checkOwners(cache, user)
  if (mayCreate) fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
  const { uid, mode } = fs.lstatSync(folder)
  if (user !== undefined && (uid !== user || (mode & 0o077) !== 0))
    throw new Error(`other users have access to ${folder}`)
  return folder
}

/** Refuses a path inside another user's folder, such as the home that `sudo -E` keeps. */
function checkOwners(path: string, user: number): void {
  const owner = fs.statSync(path, { throwIfNoEntry: false })?.uid ?? 0
  if (owner !== 0 && owner !== user) throw new Error(`${path} belongs to another user`)
  if (owner === 0 && dirname(path) !== path) checkOwners(dirname(path), user)
}

/** Creates or repairs the copy, and removes those that no process has renewed for a long time. */
export function keepCopy(programs: Files, dependencies: Files): void {
  const folder = openCopiesFolder()
  if (folder === undefined) return
  const root = join(folder, `${idOf(programs)}-${idOf(dependencies)}`)
  const isNew = fs.mkdirSync(root, { recursive: true }) !== undefined
  // This renews the ctime. The file system supplies the time, because tests may fake the clock.
  fs.chmodSync(root, 0o700)
  const unusedSince = fs.lstatSync(root).ctimeMs - unusedMsMax
  try {
    for (const file of [...programs, ...dependencies]) if (!hasFile(root, file)) copyInto(root, file)
  } catch (error) {
    if (isNew) fs.rmSync(root, { recursive: true, force: true })
    throw error
  }
  for (const name of fs.readdirSync(folder)) {
    if (!copyName.test(name) || name.startsWith(`${idOf(programs)}-code`)) continue
    const renewedAt = fs.lstatSync(join(folder, name), { throwIfNoEntry: false })?.ctimeMs ?? 0
    if (renewedAt < unusedSince) fs.rmSync(join(folder, name), { recursive: true, force: true })
  }
}

/** Returns the dist/ of an intact copy. A thread that has not read the dependencies gets the fullest one. */
export function findCopy(programs: Files, dependencies?: Files): string | undefined {
  return attempt(() => {
    const folder = openCopiesFolder(false)
    if (folder === undefined) return undefined
    const intact = fs.readdirSync(folder).flatMap((name) => {
      const [root, dist] = [join(folder, name), join(folder, name, distTarget)]
      if (!name.startsWith(idOf(programs)) || !programs.every((file) => hasFile(root, file))) return []
      const files = dependencies ?? listDependencies(dist)
      return name.endsWith(idOf(files)) && files.every((file) => hasFile(root, file)) ? { dist, files } : []
    })
    return intact.sort((a, b) => b.files.length - a.files.length)[0]?.dist
  })
}

function hasFile(root: string, { target, checksum }: PackageFile): boolean {
  return checksumOf(join(root, target)) === checksum
}

/** A hard link would be cheaper, but would follow a file that is overwritten in place. */
function copyInto(root: string, { source, target, checksum }: PackageFile): void {
  const draft = join(root, randomUUID())
  try {
    fs.copyFileSync(source, draft, fs.constants.COPYFILE_FICLONE)
    if (checksumOf(source) !== checksum) throw new Error('the installed files changed while they were copied')
    fs.chmodSync(draft, 0o700)
    // This fails on a file system that is mounted with noexec, from which no native addon would load.
    fs.accessSync(draft, fs.constants.X_OK)
    fs.mkdirSync(dirname(join(root, target)), { recursive: true })
    fs.renameSync(draft, join(root, target))
  } catch (error) {
    fs.rmSync(draft, { force: true })
    throw error
  }
}
