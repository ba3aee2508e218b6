// Where RocksDB cannot be loaded, a data directory can still serve processes that only share memory. The
// nodes then have no stores, as in a cluster without a directory.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { renamePatiently } from '../base/system/rename.js'
import { syncDirectory } from './directories.js'
import { rocksDB } from './rocksdb/binding.js'

/**
 * Returns why the nodes of a data directory have no stores. Returns undefined if they can have them, or had
 * them before and therefore need them.
 */
export function whyWithoutStores(dir: string): Error | undefined {
  if (hasStores(dir)) return undefined
  try {
    rocksDB()
    return undefined
  } catch (error) {
    return error as Error
  }
}

/** A store that was moved aside also counts. */
function hasStores(dir: string): boolean {
  const nodes = readdirSync(dir).filter((name) => /^node-\d+$/.test(name))
  return nodes.some((node) => readdirSync(join(dir, node)).some((name) => name.startsWith(objectsFolder)))
}

// Renames a node's corrupt store, so that the node can start with an empty one and the files remain for
// inspection. This happens only if another node's store looks intact. If none does, the cause lies elsewhere
// (a different disk or version), and an empty cluster would be the worst outcome.
//
// Which component replaces a corrupt store depends on the corruption:
// - If the store opens but has corrupt rows, the node reports them (runtime/threads/full-disk.ts) and keeps
//   running. The machine replaces the store between two incarnations, once the other nodes can fill a new
//   one.
// - If the store does not open, or its log or hash trees cannot be restored, the new incarnation replaces it
//   itself (runtime/threads/node-data.ts). It does not check whether the node has objects that exist nowhere
//   else, because no incarnation could start with this store.

/** RocksDB's folder within a node's directory. */
export const objectsFolder = 'objects'
/** The most corrupt stores kept per node, so that a failing disk does not fill up with them. */
const asidesMax = 3

/** `dir` is the node's directory. Returns the new path, or undefined if the store was not renamed. */
export function setAside(dir: string): string | undefined {
  const others = readdirSync(dirname(dir)).filter((name) => /^node-\d+$/.test(name) && name !== basename(dir))
  if (!others.some((name) => looksWell(join(dirname(dir), name, objectsFolder)))) return undefined
  for (let number = 1; number <= asidesMax; number++) {
    const aside = join(dir, `${objectsFolder}.damaged-${number}`)
    if (existsSync(aside)) continue
    renamePatiently(join(dir, objectsFolder), aside)
    syncDirectory(dir)
    return aside
  }
  return undefined
}

/** True if the store's CURRENT file names a manifest that exists. */
function looksWell(store: string): boolean {
  try {
    const manifest = /^(MANIFEST-\d+)\n$/.exec(readFileSync(join(store, 'CURRENT'), 'latin1'))?.[1]
    return manifest !== undefined && statSync(join(store, manifest)).size > 0
  } catch {
    return false
  }
}
