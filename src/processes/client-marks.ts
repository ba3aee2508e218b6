// Marks the client protocol of each attached thread with a locked file, `client-PROTOCOL-ID`. The marks
// outlive a holder, so an incompatible process cannot take the directory while the others are reconnecting.
// The options that the thread has passed are in `client-PROTOCOL-ID.options`, for the start of the next
// holder. That is a separate file because Windows does not let others read a locked one.
//
// Invariant: a mark and its options count only while the mark is locked. A thread that cannot create one, as
// on a full disk, runs without it, because a holder never attaches two client protocols anyway.

import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { RingspunError } from '../base/errors.js'
import { attempt } from '../base/system/attempt.js'
import { randomBytes } from '../base/system/entropy.js'
import { clientProtocol, version } from '../base/version.js'
import { lockFile, unlockFile } from '../storage/file-lock.js'
import { type CommonOptions, commonOf, type PassedOptions } from './holder-options.js'

const markName = /^client-(\d+)-[0-9a-f]+$/
const optionsSuffix = '.options'
const triesMax = 3

export interface ClientMark {
  /** A command or a backup publishes null, because it has no options of its own. */
  publish(options: CommonOptions | null): void
  remove(): void
}

export function markClient(folder: string): ClientMark | undefined {
  try {
    for (let tries = 0; tries < triesMax; tries++) {
      const path = join(folder, `client-${clientProtocol}-${randomBytes(8).toString('hex')}`)
      const lock = lockFile(path)
      if (lock === undefined) continue
      // Another process may have removed the file as unused, just before it was locked.
      if (existsSync(path))
        return { publish: (options) => publish(path, options), remove: () => remove(path, lock) }
      unlockFile(lock)
    }
  } catch {
    // See the invariant.
  }
  return undefined
}

function publish(path: string, options: CommonOptions | null): void {
  // Other processes treat a missing or incomplete file as unknown options.
  attempt(() => writeFileSync(path + optionsSuffix, JSON.stringify(options), { mode: 0o600 }))
}

function remove(path: string, lock: number): void {
  try {
    rmSync(path, { force: true })
    rmSync(path + optionsSuffix, { force: true })
  } catch {
    // An unlocked mark has no effect.
  }
  unlockFile(lock)
}

/** Returns the marks of the living clients, and removes the files of the others. */
function liveMarks(folder: string): { readonly path: string; readonly protocol: number }[] {
  const live = []
  try {
    // A process may have exited between the removal of a mark and of its options.
    for (const name of new Set(readdirSync(folder).map((file) => basename(file, optionsSuffix)))) {
      const [, protocol] = markName.exec(name) ?? []
      if (protocol === undefined) continue
      const path = join(folder, name)
      const lock = lockFile(path)
      if (lock === undefined) live.push({ path, protocol: Number(protocol) })
      else remove(path, lock)
    }
  } catch {
    // Opening the directory reports why the folder is unusable.
  }
  return live
}

/** Removes the files of the clients that have exited without closing the cluster. */
export function removeStaleMarks(folder: string): void {
  liveMarks(folder)
}

export function protocolsInUse(folder: string): number[] {
  return liveMarks(folder).map(({ protocol }) => protocol)
}

/** Returns the options of each living application thread. */
export function optionsInUse(folder: string): PassedOptions[] {
  return liveMarks(folder).flatMap(({ path }): PassedOptions[] => {
    try {
      const options = JSON.parse(readFileSync(path + optionsSuffix, 'utf8')) as CommonOptions | null
      return options === null ? [] : [commonOf(options)]
    } catch {
      return existsSync(path) ? ['unknown'] : []
    }
  })
}

/** Refuses to start a holder that the directory's clients could not attach to. */
export function checkClients(folder: string): void {
  const other = protocolsInUse(folder).find((protocol) => protocol !== clientProtocol)
  if (other === undefined) return
  const dir = dirname(folder)
  const reason = `the processes that share ${dir} use client protocol ${other}, but ringspun ${version} uses ${clientProtocol}`
  throw new RingspunError('holder-version', reason, { dir })
}

/** Whether any thread uses the directory, even if it has no holder at the moment. */
export function hasClients(folder: string): boolean {
  return protocolsInUse(folder).length > 0
}
