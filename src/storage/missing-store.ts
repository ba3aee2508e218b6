// Renames the corrupt store of a node, so that the node can start with an empty one and the files remain for
// inspection. There are two callers:
//
// - If a store opens but has corrupt rows, its node reports that and keeps running
//   (runtime/threads/full-disk.ts). The machine replaces the store at a restart, once the peers can refill
//   it.
// - If a store does not open, or its log or hash trees cannot be restored, the starting node replaces it
//   (runtime/threads/node-data.ts). It does so even if it had the only copy of some objects, because it could
//   never start with that store.
//
// Invariant: a store is renamed only if the store of another node looks intact. Otherwise the cause lies
// elsewhere, such as in another disk or version, and an empty cluster would be the worst response.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { renameWithRetry } from '../base/system/rename.js'
import { syncDirectory } from './directories.js'
import { sqliteStoreLooksIntact } from './sqlite/sqlite-store.js'
import type { StoreKind } from './store.js'

/** The folder of the store in the directory of a node. */
export const objectsFolder = 'objects'
/** The most corrupt stores kept per node, so that a failing disk does not fill up with them. */
const corruptStoresMax = 3

const asidePath = (dir: string, number: number) => join(dir, `${objectsFolder}.damaged-${number}`)
const nodesIn = (dir: string) => readdirSync(dir).filter((name) => /^node-\d+$/.test(name))

/** Whether any node of the data directory has a store, including one that was set aside. */
export function hasStores(dir: string): boolean {
  const hasStore = (node: string) => existsSync(join(node, objectsFolder)) || existsSync(asidePath(node, 1))
  return nodesIn(dir).some((node) => hasStore(join(dir, node)))
}

/**
 * `dir` is the node's directory. Returns the new path, or undefined if the store was not renamed. A caller
 * that knows that the other nodes are up passes a `lockWaitMs` of 0, so that it does not block on their
 * locks.
 */
export function setAside(dir: string, kind: StoreKind, lockWaitMs?: number): string | undefined {
  const others = nodesIn(dirname(dir)).filter((name) => name !== basename(dir))
  const looksIntact = (store: string) =>
    kind === 'sqlite' ? sqliteStoreLooksIntact(store, lockWaitMs) : rocksStoreLooksIntact(store)
  if (!others.some((name) => looksIntact(join(dirname(dir), name, objectsFolder)))) return undefined
  for (let number = 1; number <= corruptStoresMax; number++) {
    const aside = asidePath(dir, number)
    if (existsSync(aside)) continue
    renameWithRetry(join(dir, objectsFolder), aside)
    syncDirectory(dir)
    return aside
  }
  return undefined
}

/** True if the store's CURRENT file names a manifest that exists. */
function rocksStoreLooksIntact(store: string): boolean {
  try {
    const manifest = /^(MANIFEST-\d+)\n$/.exec(readFileSync(join(store, 'CURRENT'), 'latin1'))?.[1]
    return manifest !== undefined && statSync(join(store, manifest)).size > 0
  } catch {
    return false
  }
}
