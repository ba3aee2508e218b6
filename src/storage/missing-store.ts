// The folders of a node's stores: the current one, and the corrupt ones that were set aside
// (docs/internals/repair.md).
//
// Invariant: a store that was set aside is deleted only if it is marked as drained. Earlier releases never
// copied the rows of such a store, and never marked it.

import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { renameWithRetry } from '../base/system/rename.js'
import { removeDirectory, syncDirectory } from './directories.js'
import { freeDiskBytesSync } from './free-space.js'

/** The folder of the store in the directory of a node. */
export const objectsFolder = 'objects'
/** The most corrupt stores kept per node, so that a failing disk does not fill up with them. */
const corruptStoresMax = 3
const wipedFolder = `${objectsFolder}.wiped`
const drainedFile = 'DRAINED'
/** The space that a new store needs in addition to its rows. */
const spareBytes = 16 * 1024 * 1024

const asideName = (number: number) => `${objectsFolder}.damaged-${number}`
const nodesIn = (dir: string) => readdirSync(dir).filter((name) => /^node-\d+$/.test(name))

/** Returns the numbers of the set-aside stores among these names, oldest first. */
function asideNumbers(names: readonly string[]): number[] {
  const digits = names.flatMap((name) => /^objects\.damaged-(\d+)$/.exec(name)?.[1] ?? [])
  return digits.map(Number).sort((a, b) => a - b)
}

/** `dir` is the directory of a node. `name` selects a store that was set aside. */
export function hasStore(dir: string, name: string = objectsFolder): boolean {
  return existsSync(join(dir, name))
}

/** Returns the names of the stores in a node's directory, which may be missing. */
export function storeFoldersIn(dir: string): string[] {
  const names = statSync(dir, { throwIfNoEntry: false })?.isDirectory() ? readdirSync(dir) : []
  return [...names.filter((name) => name === objectsFolder), ...asideNumbers(names).map(asideName)]
}

/** Returns the names of a node's set-aside stores, oldest first, except for those in `except`. */
export function olderStoresIn(dir: string, except: readonly string[] = []): string[] {
  return storeFoldersIn(dir).filter((name) => name !== objectsFolder && !except.includes(name))
}

/** Whether any node of the data directory has a store, including one that was set aside. */
export function hasStores(dir: string): boolean {
  const hasAny = (node: string) =>
    hasStore(node) ||
    (statSync(node, { throwIfNoEntry: false })?.isDirectory() && asideNumbers(readdirSync(node)).length > 0)
  return nodesIn(dir).some((node) => hasAny(join(dir, node)))
}

/** Returns a set-aside name for a node's store that is not in `taken`, or undefined if it is missing. */
export function nextAsideName(dir: string, taken: readonly string[]): string | undefined {
  if (!hasStore(dir)) return undefined
  return asideName((asideNumbers([...readdirSync(dir), ...taken]).at(-1) ?? 0) + 1)
}

/** Renames the closed store in a node's directory, unless that has been done already. */
export function setAside(dir: string, name: string): void {
  if (existsSync(join(dir, name)) || !hasStore(dir)) return
  renameWithRetry(join(dir, objectsFolder), join(dir, name))
  syncDirectory(dir)
}

/** Deletes a node's closed store. It is renamed first, so that a crash cannot leave half of it in place. */
export async function wipeStore(dir: string): Promise<void> {
  removeWipedStore(dir)
  setAside(dir, wipedFolder)
  await rm(join(dir, wipedFolder), { recursive: true, force: true })
}

/** Deletes the rest of a store whose wipe was interrupted. */
export function removeWipedStore(dir: string): void {
  if (existsSync(join(dir, wipedFolder))) removeDirectory(join(dir, wipedFolder))
}

/** Whether the cluster has taken all that it needs from a set-aside store, or a departed node's store. */
export function isDrained(folder: string): boolean {
  return existsSync(join(folder, drainedFile))
}

export function markDrained(folder: string): void {
  if (!existsSync(folder)) return
  writeFileSync(join(folder, drainedFile), '', { mode: 0o600 })
  syncDirectory(folder)
}

/** Deletes the drained stores in a node's directory that exceed the limit. */
export function removeOldStores(dir: string): void {
  for (const number of asideNumbers(readdirSync(dir)).slice(0, -corruptStoresMax)) {
    const folder = join(dir, asideName(number))
    if (isDrained(folder)) removeDirectory(folder)
  }
}

/** Returns how many more free bytes it takes to copy the stores in these node directories, or 0. */
export function spaceMissingToCopy(dirs: readonly string[]): number {
  const needed = dirs.reduce((sum, dir) => sum + spareBytes + bytesIn(join(dir, objectsFolder)), 0)
  const free = dirs.map(freeDiskBytesSync)
  return Math.max(0, needed - Math.min(...free))
}

export function bytesIn(path: string): number {
  const found = statSync(path, { throwIfNoEntry: false })
  if (found?.isDirectory() !== true) return found?.size ?? 0
  return readdirSync(path).reduce((sum, name) => sum + bytesIn(join(path, name)), 0)
}
