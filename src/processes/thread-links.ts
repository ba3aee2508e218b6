// The links to holder processes that this thread has open. A development server evaluates the module that
// opens the cluster again after every edit and closes nothing, so later calls reuse the link of the first
// one. The table is global because such a server may load ringspun itself again, too.
//
// Invariant: a link is shared only within one version of ringspun, and only between calls that agree on every
// option that belongs to an attachment.

import { realpathSync, statSync } from 'node:fs'
import { release } from '../base/version.js'
import { HolderLink, type Opening } from './holder-link.js'
import type { SharedCluster } from './shared-cluster.js'

interface KnownLink {
  readonly link: HolderLink
  /** Resolves when the first attempt to attach has succeeded or failed. */
  readonly started: Promise<unknown>
}

const tableKey = Symbol.for(`ringspun.links ${release}`)

export async function openHandle(opening: Opening): Promise<SharedCluster> {
  const global = globalThis as { [tableKey]?: Map<string, KnownLink> }
  global[tableKey] ??= new Map()
  const links = global[tableKey]
  const key = keyOf(opening)
  const known = links.get(key)
  if (known !== undefined) {
    await known.started
    if (known.link.isShareable) return known.link.addHandle(opening)
  }
  // A link without a holder is not reused: this call must either reach a holder or fail with the reason.
  const forget = () => {
    if (links.get(key)?.link === link) links.delete(key)
  }
  const link: HolderLink = new HolderLink(opening, forget)
  const first = link.start()
  links.set(key, { link, started: first.catch(forget) })
  return first
}

/** Returns a shared link's key. The inode distinguishes a directory from a new one at the same path. */
function keyOf({ folder, settings, lingerMs, memory, http }: Opening): string {
  const { ino } = statSync(folder, { bigint: true })
  const { routing, timeout, decodedBytesMax } = settings
  return JSON.stringify([
    realpathSync(folder),
    String(ino),
    routing,
    timeout,
    settings.isTimeoutElastic,
    decodedBytesMax,
    lingerMs,
    memory,
    http,
  ])
}
