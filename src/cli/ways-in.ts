// The ways by which commands reach data: a running server by its port; or a data directory, whether a process has it open or none.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { backupOf } from '../client/operator/backup.js'
import { logToStandardError } from '../client/options.js'
import { type ImportReport, importLines } from '../exchange/import-lines.js'
import { Pipe } from '../load/targets/redis/pipe.js'
import { aloneFolderOf } from '../processes/holder-folder.js'
import { openShared } from '../processes/open.js'
import { ReplyError } from '../server/resp/reply-reader.js'
import { ringFile } from '../storage/data-directory.js'
import { readJson } from '../storage/json-files.js'
import { type Arguments, type Option, UsageError } from './arguments.js'
import { errorOf, type Server, sendCommand, serverOf, serverOptions } from './send-command.js'

export const wayOptions: readonly Option[] = [
  {
    name: 'home',
    value: 'FILE',
    help: 'with --dir, when no process has it open: the module with its home, if it has one',
  },
  ...serverOptions,
]

export interface WayIn {
  /** The bytes of a backup, a frame at a time. `bucket`: of this one alone. */
  frames(bucket?: string): AsyncGenerator<Buffer>
  /** `lines`: as `ringspun export` writes them. */
  importLines(bucket: string, lines: readonly string[]): Promise<ImportReport>
  close(): Promise<void>
}

export function openWayIn(given: Arguments): Promise<WayIn> {
  const { home } = given
  const server = serverOf(given)
  if (server.dir !== undefined)
    return openDirectory(server, server.dir, home === undefined ? undefined : String(home))
  if (home !== undefined) throw new UsageError('--home needs --dir: a server knows its home')
  return openServer(server)
}

/** A server writes for so long at a time, if a node restarts meanwhile. */
const silentMsMax: Millis = 120_000
/** Servers refuse longer arguments, if they are started with a small --value-max. */
const partBytesMax = 2 * 1024 * 1024

async function openServer(server: Server): Promise<WayIn> {
  // Says what is wrong with the address or the password as all commands do.
  await sendCommand(server, ['RS.NODES'])
  const pipe = await Pipe.open({ ...server, username: '', database: 0, connections: 1 }, silentMsMax)
  const send = async (words: readonly (string | Uint8Array)[]) => {
    try {
      return await pipe.send(words)
    } catch (error) {
      if (error instanceof ReplyError) throw errorOf(error.message)
      const reason = `the server has ended the connection: ${(error as Error).message}`
      throw error instanceof RingspunError
        ? error
        : new RingspunError('server-unreachable', reason, {}, error)
    }
  }
  return {
    async *frames(bucket) {
      const begin = ['RS.BACKUP', ...(bucket === undefined ? [] : ['BUCKET', bucket])]
      for (let words = begin; ; words = ['RS.BACKUP', 'NEXT']) {
        const reply = await send(words)
        if (reply === null) return
        yield reply as Buffer
      }
    },
    async importLines(bucket, lines) {
      const bytes = Buffer.from(lines.join('\n'))
      const parts = Array.from({ length: Math.ceil(bytes.length / partBytesMax) }, (_, at) =>
        bytes.subarray(at * partBytesMax, (at + 1) * partBytesMax),
      )
      return JSON.parse(String(await send(['RS.IMPORT', bucket, ...parts]))) as ImportReport
    },
    close: async () => pipe.close(),
  }
}

/** `holder`: the process that has the directory open. */
async function openDirectory(holder: Server, dir: string, home: string | undefined): Promise<WayIn> {
  const stored = readJson(join(dir, ringFile)) as { readonly ring?: { readonly copies?: number } } | undefined
  if (stored === undefined) throw new RingspunError('data-dir-invalid', `${dir} has no cluster`, { dir })
  // An application has the directory for itself, or had until it crashed.
  if (existsSync(aloneFolderOf(dir))) {
    try {
      return await openServer(holder)
    } catch (error) {
      if ((error as Partial<RingspunError>).code !== 'server-unreachable') throw error
    }
  }
  // When this process has the nodes begun, they must look for as many copies as the application has made.
  const { copies } = stored.ring ?? {}
  const cluster = await openShared({
    dir,
    shared: { lingerMs: 0 },
    log: logToStandardError,
    ...(home !== undefined && { home }),
    ...(copies !== undefined && { n: copies }),
  })
  return {
    frames: (bucket) => backupOf(cluster, bucket),
    importLines: (bucket, lines) => importLines(cluster, bucket, lines),
    close: () => cluster.close(),
  }
}
