// Small files that the owner of a data directory leaves for the next one. A note only saves work, so it is
// not fsynced, and a cluster on a full disk runs without it.
//
// Invariant: a note may be missing, but it is never outdated without its writer knowing.

import { existsSync, readFileSync, unlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { attempt } from '../base/system/attempt.js'
import { renameWithRetry } from '../base/system/rename.js'
import type { NodeId } from '../base/units.js'
import { syncDirectory } from './directories.js'
import { highWaterFile } from './high-water.js'

/** Returns no items if the note is missing or corrupt. */
export function readNote<T>(path: string, isItem: (item: Partial<T> | null) => boolean): T[] {
  const items = existsSync(path) && attempt((): unknown => JSON.parse(readFileSync(path, 'utf8')))
  return Array.isArray(items) && items.every(isItem) ? items : []
}

/** Deletes the note if it is empty or cannot be written. Returns false if the old one is still there. */
export function writeNote(path: string, items: readonly unknown[]): boolean {
  const fresh = `${path}.next`
  const replace = () => {
    writeFileSync(fresh, JSON.stringify(items), { mode: 0o600 })
    renameWithRetry(fresh, path)
    return true
  }
  if (items.length > 0 && attempt(replace)) return true
  for (const each of [path, fresh]) attempt(() => unlinkSync(each))
  return !existsSync(path)
}

/** Reads a note and deletes it, so that it does not return even after a power failure. */
export function takeNote<T>(path: string, isItem: (item: Partial<T> | null) => boolean): T[] {
  const items = readNote<T>(path, isItem)
  if (items.length > 0 && writeNote(path, [])) attempt(() => syncDirectory(dirname(path)))
  return items
}

/** Changes whenever a node commits a batch, even in a release that knows nothing of notes. */
export function storesFingerprint(dir: string, nodes: readonly NodeId[]): string {
  const read = (node: NodeId) => readFileSync(join(dir, `node-${node}`, highWaterFile), 'base64')
  return nodes.map((node) => attempt(() => read(node))).join()
}
