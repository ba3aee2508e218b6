// Checks the version of the library that an adapter is used with. package.json accepts any version of these
// optional peers, so that an old copy that an application uses for something else never blocks installation.
// An untested version causes a warning rather than an error, because it may well work.

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { attempt } from '../base/system/attempt.js'

/** The oldest version of each library with which its adapter is tested. */
export const oldestTested = {
  '@fastify/session': '11.0.0',
  '@nats-io/jetstream': '3.0.0',
  bentocache: '1.0.0',
  bullmq: '6.4.0',
  'express-session': '1.17.0',
  ioredis: '5.0.0',
  keyv: '5.1.0',
  next: '15.4.0',
  redis: '4.0.0',
  undici: '7.0.0',
  unstorage: '1.0.0',
} as const

type Peer = keyof typeof oldestTested

const checked = new Set<Peer>()

/** Emits a process warning, once per library, if the installed version predates the oldest tested one. */
export function checkPeerVersion(name: Peer): void {
  if (checked.has(name)) return
  checked.add(name)
  const found = installedVersion(name)
  if (found === undefined || !isOlder(found, oldestTested[name])) return
  process.emitWarning(`${name} ${found} is older than the versions that ringspun's adapter is tested with`, {
    code: 'RINGSPUN_OLD_PEER',
    detail: `Upgrade to ${name} ${oldestTested[name]} or later.`,
  })
}

/** Returns undefined if the library cannot be found, as in a bundle. The library itself is not loaded. */
function installedVersion(name: Peer): string | undefined {
  for (const path of attempt(() => manifestPaths(name)) ?? []) {
    // The library may not be installed there, or may not export its manifest.
    const version: unknown = attempt(() => createRequire(import.meta.url)(path).version)
    if (typeof version === 'string') return version
  }
  return undefined
}

/** An absolute path reaches a manifest that the library's `exports` hide. */
function manifestPaths(name: Peer): string[] {
  const folders = createRequire(import.meta.url).resolve.paths(name) ?? []
  return [`${name}/package.json`, ...folders.map((folder) => join(folder, name, 'package.json'))]
}

function isOlder(version: string, other: string): boolean {
  return version.localeCompare(other, 'en', { numeric: true }) < 0
}
