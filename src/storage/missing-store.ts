// A data directory can serve processes that only share memory, where no store can be opened. Nodes then have none, as in a cluster without
// a directory.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { renamePatiently } from '../base/system/rename.js'
import { syncDirectory } from './directories.js'
import { rocksDB } from './rocksdb/binding.js'

/** Why the nodes of a data directory have no stores. Undefined: they have them, or had them before and need them. */
export function whyWithoutStores(dir: string): Error | undefined {
  if (hasStores(dir)) return undefined
  try {
    rocksDB()
    return undefined
  } catch (error) {
    return error as Error
  }
}

/** Also a store that was set aside counts. */
function hasStores(dir: string): boolean {
  const nodes = readdirSync(dir).filter((name) => /^node-\d+$/.test(name))
  return nodes.some((node) => readdirSync(join(dir, node)).some((name) => name.startsWith(objectsFolder)))
}

// Renames the damaged store of a node, so that the node can begin with an empty one and the files stay for an inspection. Only if the
// store of another node looks intact: if none does, the cause lies elsewhere (another disk, another version), and an empty cluster would
// be the worst answer.
//
// Who replaces a damaged store:
//     a store that opens, but has damaged rows:  the node reports them (runtime/threads/full-disk.ts) and runs on. The machine
//                                                replaces the store between two lives, when the other nodes can fill a new one.
//     a store that does not open, or whose log   the new life itself (runtime/threads/node-data.ts). It does not ask whether the node
//     or hash trees cannot be restored:          has objects that are on no other node: no life could begin with this store.

/** Folder of RocksDB in the directory of a node. */
export const objectsFolder = 'objects'
/** Kept for each node, so that a failing disk does not fill up with them. */
const asidesMax = 3

/** `dir` is the directory of the node. Returns the new path, or undefined if the store was not renamed. */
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

/** Its CURRENT file names a manifest that exists. */
function looksWell(store: string): boolean {
  try {
    const manifest = /^(MANIFEST-\d+)\n$/.exec(readFileSync(join(store, 'CURRENT'), 'latin1'))?.[1]
    return manifest !== undefined && statSync(join(store, manifest)).size > 0
  } catch {
    return false
  }
}
