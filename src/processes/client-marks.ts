// Marks the client protocol of each attached thread with a locked file, `client-PROTOCOL-ID`. The marks
// outlive a holder, so an incompatible process cannot take the directory while the others are reconnecting.
//
// Invariant: a mark counts only while it is locked. The marks protect availability alone, because a holder
// never attaches two client protocols. A thread that cannot create one, as on a full disk, runs without it.

import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { RingspunError } from '../base/errors.js'
import { clientProtocol, version } from '../base/version.js'
import { lockFile, unlockFile } from '../storage/file-lock.js'

const markName = /^client-(\d+)-[0-9a-f]+$/
const triesMax = 3

/** Returns a function that removes the mark. */
export function markClient(folder: string): () => void {
  try {
    for (let tries = 0; tries < triesMax; tries++) {
      const path = join(folder, `client-${clientProtocol}-${randomBytes(8).toString('hex')}`)
      const lock = lockFile(path)
      if (lock === undefined) continue
      // Another process may have removed the file as unused, just before it was locked.
      if (existsSync(path)) return () => remove(path, lock)
      unlockFile(lock)
    }
  } catch {
    // See the invariant.
  }
  return () => {}
}

function remove(path: string, lock: number): void {
  try {
    rmSync(path, { force: true })
  } catch {
    // An unlocked mark has no effect.
  }
  unlockFile(lock)
}

/** Returns the protocols of the living clients, and removes the marks of the others. */
export function protocolsInUse(folder: string): number[] {
  const inUse: number[] = []
  try {
    for (const name of readdirSync(folder)) {
      const [, protocol] = markName.exec(name) ?? []
      if (protocol === undefined) continue
      const lock = lockFile(join(folder, name))
      if (lock === undefined) inUse.push(Number(protocol))
      else remove(join(folder, name), lock)
    }
  } catch {
    // Opening the directory reports why the folder is unusable.
  }
  return inUse
}

/** Refuses to start a holder that the directory's clients could not attach to. */
export function checkClients(folder: string): void {
  const other = protocolsInUse(folder).find((protocol) => protocol !== clientProtocol)
  if (other === undefined) return
  const dir = dirname(folder)
  const reason = `the processes that share ${dir} use client protocol ${other}, but ringspun ${version} uses ${clientProtocol}`
  throw new RingspunError('holder-version', reason, { dir })
}
