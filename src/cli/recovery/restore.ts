// `ringspun restore`: creates a data directory from a backup.
//
// Invariant: the whole backup is verified before anything is created.

import { resolve } from 'node:path'
import { limits } from '../../base/limits.js'
import { logToStandardError } from '../../client/arguments/options.js'
import { duration } from '../../monitor/format-number.js'
import { beginRestore, type Restore, type RestoreOptions } from '../../owner/operator/restore.js'
import { bucketNameOf } from '../../storage/backup/frames.js'
import { storeKinds } from '../../storage/store.js'
import {
  choiceOption,
  integerOption,
  type Option,
  optionLines,
  readWithPositional,
  UsageError,
} from '../terminal/arguments.js'
import { print } from '../terminal/output.js'
import {
  type CheckedBackup,
  checkBackup,
  describeKeys,
  framesIn,
  refusePipe,
  unpacked,
} from './backup-file.js'
import { checkDestination, createStagingDirectory } from './restore-directory.js'

const options: readonly Option[] = [
  { name: 'dir', value: 'DIR', help: 'the data directory to create; it must be missing or empty' },
  { name: 'nodes', value: 'K', help: 'number of nodes', default: 'as in the backup' },
  { name: 'partitions', value: 'Q', help: 'number of partitions', default: 'as in the backup' },
  {
    name: 'store',
    value: 'ENGINE',
    help: 'storage engine, rocksdb or sqlite',
    default: 'rocksdb if it loads',
  },
  { name: 'memory', value: 'MIB', help: 'memory per node during the restore', default: 'as in the backup' },
  { name: 'help', help: 'show this help' },
]

const help = `Usage: ringspun restore FILE --dir DIR [OPTIONS]

Creates a data directory from a file that ringspun backup wrote. The whole file is verified first,
so a corrupt or truncated backup creates nothing. Contexts that applications have saved remain valid.

Options:
${optionLines(options)}

Examples:
  ringspun restore shop.rsb --dir ./new
  ringspun restore shop.rsb --dir ./new --nodes 5
  ringspun restore shop.rsb --dir ./new --store sqlite`

async function restoreBackup(args: readonly string[]): Promise<number> {
  const { given, word: file } = readWithPositional(args, options)
  if (file === undefined || given['dir'] === undefined)
    throw new UsageError('missing backup file or --dir, as in: restore shop.rsb --dir ./new')
  const memory = integerOption(given, 'memory', 4, 4095)
  const wanted = {
    nodes: integerOption(given, 'nodes', 1, limits.nodesMax),
    partitions: integerOption(given, 'partitions', 1, limits.partitionsMax),
    store: choiceOption(given, 'store', storeKinds),
    memory: memory === undefined ? undefined : memory * 1024 * 1024,
  }
  const set = Object.fromEntries(Object.entries(wanted).filter(([, value]) => value !== undefined))
  const dir = resolve(String(given['dir']))
  const startedAt = performance.now()
  const restored = await restoreTo(dir, file, { ...set, log: logToStandardError })
  print([`restored ${describeKeys(restored)} to ${dir}, ${duration(performance.now() - startedAt)}`])
  return 0
}

/** `dir` is an absolute path. */
export async function restoreTo(dir: string, file: string, given: RestoreOptions): Promise<CheckedBackup> {
  refusePipe(file)
  checkDestination(dir)
  const checked = await checkBackup(file)
  const stage = createStagingDirectory(dir)
  let restore: Restore | undefined
  try {
    restore = await beginRestore(stage.path, checked.head, [...checked.byName.values()], given)
    await fill(restore, file, checked)
    await restore.end()
    stage.publish()
    return checked
  } catch (error) {
    await restore?.abandon()
    stage.discard()
    throw error
  }
}

async function fill(restore: Restore, file: string, { head, byName }: CheckedBackup): Promise<void> {
  let index = 0
  /** Undefined during frames that predate a clear of their bucket. */
  let bucket: string | undefined
  for await (const frame of framesIn(file)) {
    if (frame.kind === 'bucket') {
      const name = bucketNameOf(frame)
      bucket = byName.get(name)?.firstFrame === index ? name : undefined
    } else if (frame.kind === 'objects' && bucket !== undefined)
      await restore.add(bucket, unpacked(frame, head))
    index++
  }
}

export const restore = { run: restoreBackup, help }
