// Checks the path of a data directory: its permissions, and whether this process may still write there. If
// the lock file is no longer at the path, whatever is there belongs to another cluster or program.

import { accessSync, constants, readdirSync, statSync, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { RingspunError } from '../base/errors.js'
import { unlockFile } from './file-lock.js'
import { hasName, nameCheck } from './name-check.js'

/** `lock` is the descriptor of the lock file at `path`. `sockets` is the folder that `close` cleans up. */
export function placeOf(dir: string, lock: number, path: string, sockets: string) {
  const stillHasName = nameCheck(lock, path)
  let isOpen = true
  return {
    get isOpen() {
      return isOpen
    },
    isOurs: () => isOpen && hasName(lock, path),
    check: () => {
      if (!isOpen) throw new RingspunError('closed', `${dir} is closed`)
      if (!hasName(lock, path)) throw lostDirectory(dir)
    },
    loss: async () => ((await stillHasName()) ? undefined : lostDirectory(dir)),
    close: () => {
      if (isOpen && hasName(lock, path)) removeSockets(sockets)
      if (isOpen) unlockFile(lock)
      isOpen = false
    },
  }
}

/**
 * Removes the sockets of this process and of crashed ones, because tools such as `fs.cpSync` cannot copy a
 * socket. The directory must still be locked, or a socket could belong to the next process.
 */
function removeSockets(folder: string): void {
  try {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      if (entry.isSocket()) unlinkSync(join(folder, entry.name))
      else if (entry.isDirectory()) removeSockets(join(folder, entry.name))
    }
  } catch {
    // The folder is missing or read-only. A leftover socket does not prevent the next open.
  }
}

function lostDirectory(dir: string): RingspunError {
  const reason = `${dir} was deleted, renamed or replaced while it was in use, or its disk is gone`
  return new RingspunError('storage-unavailable', reason, { dir })
}

/** False if the lock file is missing or read-only, as on a failing disk that the kernel has remounted. */
export function isLockable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/** The setgid bit and the group's permissions, which Kubernetes sets on a volume with `fsGroup`. */
const groupVolumeMode = 0o2070

/** These problems are only reported: container volumes are often world-writable or owned by another user. */
export function concernsOf(dir: string): string[] {
  const own = process.getuid?.()
  if (own === undefined) return []
  const { mode, uid, gid } = statSync(dir)
  const writable = (remedy: string) =>
    `${dir} can be written by others (mode ${(mode & 0o777).toString(8)}): ${remedy}`
  // The group's access is intended there, and may be the only access that this process has.
  if ((mode & groupVolumeMode) === groupVolumeMode && process.getgroups?.().includes(gid))
    return (mode & 0o002) === 0 ? [] : [writable('chmod o-rwx it')]
  const concerns: string[] = []
  if ((mode & 0o022) !== 0)
    concerns.push(writable(uid === own ? 'chmod 700 it' : `chown it to user ${own}, and then chmod 700 it`))
  if (uid !== own) concerns.push(`${dir} belongs to user ${uid}, this process is user ${own}`)
  return concerns
}
