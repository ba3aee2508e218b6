// `ringspun restore`: makes a new data directory of a backup.
//
// Invariant: the directory gets its name when all is in it and on disk. Until then it is called DIR.part.

import { existsSync, renameSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { bucketOf } from '../backup/contents.js'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import { beginRestore, type Restore, type RestoreOptions } from '../client/operator/restore.js'
import { logToStandardError } from '../client/options.js'
import { removeDirectory, syncDirectory } from '../storage/directories.js'
import { integerOption, type Option, optionLines, readWithWord, UsageError } from './arguments.js'
import {
  type CheckedBackup,
  checkBackup,
  describeKeys,
  framesIn,
  refusePipe,
  unpacked,
} from './backup-file.js'
import { print } from './output.js'
import { duration } from './table.js'

const options: readonly Option[] = [
  { name: 'dir', value: 'DIR', help: 'the data directory to make; it must not exist' },
  { name: 'nodes', value: 'K', help: 'worker threads, each a node', default: 'as in the backup' },
  { name: 'partitions', value: 'Q', help: 'partitions of the ring', default: 'as in the backup' },
  {
    name: 'memory',
    value: 'MIB',
    help: 'memory for objects on each node while they are restored',
    default: 'as in the backup',
  },
  { name: 'help', help: 'show this help' },
]

const help = `Usage: ringspun restore FILE --dir DIR [OPTIONS]

Makes a data directory of a backup that ringspun backup has written. First it reads all of FILE: nothing is made of one that
is damaged or was cut off. Contexts that applications keep stay valid.

Options:
${optionLines(options)}

Examples:
  ringspun restore shop.rsb --dir ./new
  ringspun restore shop.rsb --dir ./new --nodes 5`

async function restoreBackup(args: readonly string[]): Promise<number> {
  const { given, word: file } = readWithWord(args, options)
  if (file === undefined || given['dir'] === undefined)
    throw new UsageError('name the backup and a new directory, such as: restore shop.rsb --dir ./new')
  const memory = integerOption(given, 'memory', 4, 4095)
  const wanted = {
    nodes: integerOption(given, 'nodes', 1, limits.nodesMax),
    partitions: integerOption(given, 'partitions', 1, limits.partitionsMax),
    memory: memory === undefined ? undefined : memory * 1024 * 1024,
  }
  const set = Object.fromEntries(Object.entries(wanted).filter(([, value]) => value !== undefined))
  const dir = resolve(String(given['dir']))
  const begunAt = performance.now()
  const restored = await restoreTo(dir, file, { ...set, log: logToStandardError })
  const took = duration(performance.now() - begunAt)
  print([`restored ${describeKeys(restored)} to ${dir}, ${took}`])
  return 0
}

/** `dir`: an absolute path. */
export async function restoreTo(dir: string, file: string, given: RestoreOptions): Promise<CheckedBackup> {
  refusePipe(file)
  const part = `${dir}.part`
  checkFree(dir, 'restore into a new directory')
  const checked = await checkBackup(file)
  checkFree(part, 'another restore makes it, or was cut short: delete it if none is running')
  let restore: Restore | undefined
  try {
    restore = await beginRestore(part, checked.head, given)
    await fill(restore, file, checked)
    await restore.end()
    checkFree(dir, 'it was made meanwhile')
    renameSync(part, dir)
    syncDirectory(dirname(dir))
    return checked
  } catch (error) {
    await restore?.abandon()
    removeDirectory(part)
    throw error
  }
}

function checkFree(dir: string, remedy: string): void {
  if (existsSync(dir)) throw new RingspunError('data-dir-invalid', `${dir} exists: ${remedy}`, { dir })
}

async function fill(restore: Restore, file: string, { begins }: CheckedBackup): Promise<void> {
  let number = 0
  let isCurrent = false
  for await (const frame of framesIn(file)) {
    if (frame.kind === 'bucket') {
      const bucket = bucketOf(frame)
      isCurrent = begins.get(bucket.name) === number
      if (isCurrent) restore.beginBucket(bucket)
    } else if (frame.kind === 'objects' && isCurrent) await restore.add(unpacked(frame))
    number++
  }
}

export const restore = { run: restoreBackup, help }
