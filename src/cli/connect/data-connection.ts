// Connects the commands that read or write data, either to a running server or to a data directory.
// The directory may or may not be open in another process.

import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import type { ClusterOptions } from '../../client/api/api.js'
import { isSelectable } from '../../client/arguments/keys.js'
import { logToStandardError } from '../../client/arguments/options.js'
import { commandOptionsOf, type LastOptions, type Overrides } from '../../client/cluster/last-options.js'
import { backupOf } from '../../client/operator/backup.js'
import type { BucketRules } from '../../import-export/entries.js'
import {
  type ImportReport,
  type ImportTarget,
  importLines,
  propertiesIn,
  rulesOf,
} from '../../import-export/import-lines.js'
import { makeExistingExact } from '../../owner/catalog/databases.js'
import { aloneFolderOf, checkOwner } from '../../processes/holder-folder.js'
import { openShared } from '../../processes/open.js'
import { awaitExitingHolder, connectToOperator } from '../../processes/reach-holder.js'
import { Pipe } from '../../redis-client/pipe.js'
import { type Reply, ReplyError } from '../../redis-client/reply-reader.js'
import { lockFileName } from '../../storage/data-directory.js'
import {
  type Arguments,
  choiceOption,
  integerOption,
  type Option,
  UsageError,
} from '../terminal/arguments.js'
import { parseReport, unexpectedReply } from './reply-shapes.js'
import { errorOf, type Server, sendCommand, serverOf, serverOptions } from './send-command.js'

/** These override the options that the application used when it last opened the directory. */
export const closedOptions: readonly Option[] = [
  {
    name: 'conflicts',
    value: 'MODE',
    help: 'for a closed --dir: siblings or last-write-wins, the mode of a new bucket',
  },
  { name: 'value-max', value: 'BYTES', help: "for a closed --dir: the application's valueBytesMax" },
]

export const connectionOptions: readonly Option[] = [
  {
    name: 'home',
    value: 'FILE',
    help: 'for a closed --dir that has a home: the module that exports the home',
  },
  ...serverOptions,
]

export interface DataConnection {
  /** The bytes of a backup, one frame at a time. If `bucket` is given, the backup holds only that bucket. */
  frames(bucket?: string, skipsCorrupt?: boolean): AsyncGenerator<Buffer>
  /** Looks up what the bucket accepts. `notes` are sentences about settings that had to be chosen. */
  prepareImport(
    bucket: string,
    isExact: boolean,
  ): Promise<{ readonly rules: BucketRules; readonly notes: readonly string[] }>
  /** Does nothing if the bucket is exact already, and fails if it is an ordinary one. */
  createExact(bucket: string): Promise<unknown>
  /** Converts an existing bucket, as `admin.makeExact` does. */
  makeExact(bucket: string, keepLatest: boolean): Promise<unknown>
  /** `lines` are in the format of `ringspun export`. */
  importLines(bucket: string, lines: readonly Buffer[]): Promise<ImportReport>
  /** Sends an operator command, and resolves with its JSON report. */
  report(command: string, ...args: readonly (string | Uint8Array)[]): Promise<unknown>
  close(): Promise<void>
}

export async function openDataConnection(given: Arguments): Promise<DataConnection> {
  const server = serverOf(given)
  if (server.dir !== undefined) return openDirectory(server, server.dir, given)
  if (given['home'] !== undefined) throw new UsageError('--home requires --dir: a server knows its own home')
  refuseClosedOptions(given)
  return openServer(server)
}

function refuseClosedOptions(given: Arguments): void {
  const name = closedOptions.find((option) => given[option.name] !== undefined)?.name
  if (name !== undefined)
    throw new UsageError(
      `--${name} applies only to a closed directory: a running cluster has its own settings`,
    )
}

/** A server may need this long for one batch if a node restarts in the meantime. */
const replyTimeoutMs: Millis = 120_000
/** A server with a small --value-max refuses longer arguments. */
const partBytesMax = 2 * 1024 * 1024
const lineFeed = Buffer.from('\n')

function checked<T>(reply: T | undefined): T {
  if (reply === undefined) throw new RingspunError('server-unreachable', unexpectedReply)
  return reply
}

function withExact(rules: BucketRules, isExact: boolean): BucketRules {
  return isExact ? { ...rules, conflicts: 'last-write-wins', isExactByDefault: false } : rules
}

function asRingspunError(error: unknown): never {
  if (error instanceof ReplyError) throw errorOf(error.message)
  if (error instanceof RingspunError) throw error
  throw new RingspunError('server-unreachable', 'the connection to the server was lost', {}, error)
}

async function openServer(server: Server): Promise<DataConnection> {
  // This reports a wrong address or password in the same words as every other command.
  await sendCommand(server, ['RS.NODES'])
  const pipe = await Pipe.open({ ...server, username: '', database: 0, connections: 1 }, replyTimeoutMs)
  const send = (words: readonly (string | Uint8Array)[]): Promise<Reply> =>
    pipe.send(words).catch(asRingspunError)
  return {
    async *frames(bucket, skipsCorrupt) {
      const start = ['RS.BACKUP', ...(bucket === undefined ? [] : ['BUCKET', bucket])]
      if (skipsCorrupt) start.push('SKIPCORRUPT')
      for (let words = start; ; words = ['RS.BACKUP', 'NEXT']) {
        const reply = await send(words)
        if (reply === null) return
        yield checked(Buffer.isBuffer(reply) ? reply : undefined)
      }
    },
    async prepareImport(bucket, isExact) {
      const rules = parseReport('RS.IMPORT rules', await send(['RS.IMPORT', bucket]))
      return { rules: withExact(checked(rules) as BucketRules, isExact), notes: [] }
    },
    createExact: (bucket) => send(['RS.BUCKET', bucket, 'EXACT', 'yes']),
    makeExact: (bucket, keepLatest) => send(['RS.MAKEEXACT', bucket, ...(keepLatest ? ['KEEPLATEST'] : [])]),
    async importLines(bucket, lines) {
      const bytes = Buffer.concat(lines.flatMap((line, at) => (at === 0 ? line : [lineFeed, line])))
      const parts = Array.from({ length: Math.ceil(bytes.length / partBytesMax) }, (_, at) =>
        bytes.subarray(at * partBytesMax, (at + 1) * partBytesMax),
      )
      return checked(parseReport('RS.IMPORT', await send(['RS.IMPORT', bucket, ...parts]))) as ImportReport
    },
    report: async (command, ...args) => checked(parseReport(command, await send([command, ...args]))),
    close: async () => pipe.close(),
  }
}

function optionsIn(dir: string): LastOptions {
  checkOwner(dir)
  const options = commandOptionsOf(dir)
  if (options === undefined) throw new RingspunError('data-dir-invalid', `${dir} has no cluster`, { dir })
  return options
}

/** Returns the options with which a command starts the nodes of a directory in its own process. */
export function closedDirectoryOptions(dir: string): ClusterOptions {
  const { application, overrides } = optionsIn(dir)
  const owner = otherOwnerOf(dir)
  if (owner !== undefined) throw wrongUser(dir, owner)
  return { ...withValueLimit(application, overrides), dir }
}

/** `holder` is the address of the process that has the directory open, if there is one. */
async function openDirectory(holder: Server, dir: string, given: Arguments): Promise<DataConnection> {
  const last = optionsIn(dir)
  const isClosed = await isUnattended(dir)
  if (!isClosed) refuseClosedOptions(given)
  const owner = otherOwnerOf(dir)
  // Starting the nodes or attaching to them would create files that the owner cannot open.
  if (owner !== undefined && isClosed) throw wrongUser(dir, owner)
  if (owner !== undefined) return openServer(holder)
  // An application has opened the directory without `shared`.
  if (!isClosed && existsSync(aloneFolderOf(dir))) {
    try {
      return await openServer(holder)
    } catch (error) {
      if ((error as Partial<RingspunError>).code !== 'server-unreachable') throw error
    }
  }
  return attachToDirectory(holder, dir, given, last, isClosed)
}

async function attachToDirectory(
  holder: Server,
  dir: string,
  given: Arguments,
  last: LastOptions,
  isClosed: boolean,
): Promise<DataConnection> {
  const conflicts = choiceOption(given, 'conflicts', ['siblings', 'last-write-wins'])
  const valueMax = integerOption(given, 'value-max', 1, limits.valueBytesMaxCeiling)
  const valueBytesMax = valueMax ?? (isClosed ? last.overrides.valueBytesMax : undefined)
  // The directory remembers the limit, so a dry run only assumes it.
  const isDryRun = given['dry-run'] === true
  const remembered = isDryRun || valueMax === undefined ? {} : { valueBytesMax: valueMax }
  const options = {
    // A running holder may exit at any moment, so the application's options are always passed.
    ...withValueLimit(last.application, { ...last.overrides, ...remembered }),
    dir,
    shared: { lingerMs: 0 },
    log: logToStandardError,
    ...(given['home'] !== undefined && { home: String(given['home']) }),
  }
  const cluster = await openShared(options, false, remembered).catch((error: RingspunError) => {
    if (error.code !== 'holder-version') throw error
  })
  // A holder with another client protocol or runtime still accepts commands.
  if (cluster === undefined) return openServer(holder)
  let operator: DataConnection | undefined
  return {
    frames: (bucket, skipsCorrupt) => backupOf(cluster, bucket, skipsCorrupt),
    prepareImport: async (bucket, isExact) => {
      const isNew = isNewBucket(cluster, bucket, conflicts)
      const found = {
        ...rulesOf(cluster, bucket),
        ...(isDryRun && valueBytesMax && { valueBytesMax }),
        ...(isNew && conflicts && { conflicts, isExactByDefault: false }),
      }
      const rules = withExact(found, isExact)
      if (!isClosed) return { rules, notes: [] }
      return { rules, notes: [checkClosedBucket(cluster, bucket, rules)] }
    },
    createExact: async (bucket) => cluster.storedBucket(bucket, { exact: true }),
    makeExact: (bucket, keepLatest) => makeExistingExact(cluster, bucket, keepLatest),
    async importLines(bucket, lines) {
      // The mode is given to this bucket alone, because an application that starts now shares the holder.
      if (conflicts !== undefined && isNewBucket(cluster, bucket, conflicts))
        cluster.storedBucket(bucket, { conflicts })
      return importLines(cluster, bucket, lines)
    },
    async report(command, ...args) {
      operator ??= await openServer(holder)
      return operator.report(command, ...args)
    },
    async close() {
      await operator?.close()
      await cluster.close()
      // The next command of a script may copy or replace the files, so the holder must have closed them.
      await awaitExitingHolder(dir)
    },
  }
}

/** Returns the owner of the cluster's files, if root runs the command on another user's cluster. */
function otherOwnerOf(dir: string): number | undefined {
  // The directory itself may be a volume that belongs to a third user.
  if (process.getuid?.() !== 0) return undefined
  const owner = statSync(join(dir, lockFileName), { throwIfNoEntry: false }) ?? statSync(dir)
  return owner.uid === 0 ? undefined : owner.uid
}

function wrongUser(dir: string, owner: number): RingspunError {
  const reason = `${dir} belongs to user ${owner}, who could not open the files that root would create in it`
  return withRemedy(
    new RingspunError('data-dir-invalid', reason, { dir, owner }),
    `run the command as that user, for example with sudo -u '#${owner}'`,
  )
}

/**
 * Whether no process is serving the directory. Testing the lock would not work, because the holder process of
 * the previous command may still be shutting down.
 */
async function isUnattended(dir: string): Promise<boolean> {
  try {
    const socket = await connectToOperator(dir)
    socket.destroy()
    return false
  } catch (error) {
    if ((error as Partial<RingspunError>).code === 'server-unreachable') return true
    throw error
  }
}

/** Whether the bucket's mode is still undecided, and can be `conflicts`. A Redis database has no siblings. */
function isNewBucket(cluster: ImportTarget, bucket: string, conflicts: ClusterOptions['conflicts']): boolean {
  const isDatabase = isSelectable(bucket)
  return !cluster.hasBucket(bucket) && !(isDatabase && conflicts === 'siblings')
}

function withValueLimit(options: ClusterOptions, { valueBytesMax }: Overrides): ClusterOptions {
  if (valueBytesMax === undefined) return options
  const { memory = 0, ...others } = options
  // The default memory is always large enough for the value limit.
  return { ...others, valueBytesMax, ...(memory >= 16 * valueBytesMax && { memory }) }
}

/** Refuses a bucket that would lose the import, and describes the settings in use. */
function checkClosedBucket(cluster: ImportTarget, bucket: string, rules: BucketRules): string {
  if (propertiesIn(cluster, bucket).durability === 'memory') {
    const reason = `bucket ${bucket} is kept in memory only, so a closed directory would lose the import: start the application first`
    throw new RingspunError('option-invalid', reason, { bucket })
  }
  const mode = rules.isExactByDefault ? 'an exact bucket' : `conflicts '${rules.conflicts}'`
  const settings = `${mode} and values of up to ${rules.valueBytesMax} bytes`
  return `The directory is closed. Used ${settings}; see --conflicts and --value-max`
}
