// Operator commands, which expose `cluster.admin` over the Redis protocol for the command line. They reply
// with JSON in a single bulk string, except for a backup, which replies with raw bytes.

import { queuesStatus } from '../../adapters/bullmq-status.js'
import type { Millis } from '../../base/units.js'
import type { Cluster } from '../../client/api/api.js'
import type { RangeOptions } from '../../client/api/listings.js'
import type { JoinOptions } from '../../client/api/operator.js'
import type { Comparison, Explanation } from '../../client/api/reports.js'
import { backupInThread } from '../../client/operator/write-backup.js'
import { type ImportTarget, importLines, rulesOf, splitLines } from '../../import-export/import-lines.js'
import { fromJson, parseJson } from '../../import-export/json-values.js'
import { makeExistingExact, openNamed } from '../../owner/catalog/databases.js'
import { within } from '../../runtime/threads/within.js'
import { ok, type Reply } from '../resp/reply.js'
import { integer, type Mutable, word } from './arguments.js'
import { type Arguments, adminCommand, type Command, type Session } from './command.js'
import { CommandError, syntaxError } from './errors.js'

/** RS.STATUS [VERBOSE]. */
function status({ server }: Session, args: Arguments): Reply {
  return JSON.stringify(server.cluster.status({ verbose: flag(args, 'VERBOSE') }))
}

/** RS.QUEUES: the BullMQ queues, with their job counts by state. */
async function queues({ server }: Session): Promise<Reply> {
  return JSON.stringify(await queuesStatus(server.cluster))
}

const metricsSources = new WeakMap<Session, () => object>()

/** RS.FIGURES: the dashboard's current metrics. Rates cover the time since this connection last asked. */
function showMetrics(session: Session): Reply {
  const readMetrics = metricsSources.get(session) ?? session.server.openMetrics?.()
  if (readMetrics === undefined) throw new CommandError('ERR this server does not provide metrics')
  metricsSources.set(session, readMetrics)
  return JSON.stringify(readMetrics())
}

/**
 * RS.EXPLAIN GET bucket key, and RS.EXPLAIN RANGE bucket options (as JSON). Runs the request and returns its
 * explanation, including a human-readable text. It never creates a bucket.
 */
async function explain({ server }: Session, args: Arguments): Promise<Reply> {
  const what = word(args[1])
  if (what !== 'GET' && what !== 'RANGE') throw new CommandError(syntaxError)
  const name = (args[2] as Buffer).toString('latin1')
  if (!server.cluster.buckets().some((each) => each.name === name))
    throw new CommandError('ERR the cluster has no bucket with this name')
  const failed = (error: unknown) => {
    if ((error as Explained).explanation === undefined) throw error
    return error as Explained
  }
  const bucket = openNamed(server.cluster, name, {})
  const subject = args[3] as Buffer
  const request: Promise<Explained> =
    what === 'GET'
      ? bucket.get(subject, { explain: true })
      : bucket.range({ ...(fromJson(parseJson(String(subject))) as RangeOptions), explain: true })
  const { explanation } = await request.catch(failed)
  return JSON.stringify({ ...explanation, text: String(explanation) })
}

interface Explained {
  readonly explanation?: Explanation
}

/** RS.HINTS [PAUSE n | RESUME n | DROP n]. */
async function hints({ server }: Session, args: Arguments): Promise<Reply> {
  const { admin } = server.cluster
  if (args.length === 1) return JSON.stringify(await admin.hints())
  if (args.length !== 3) throw new CommandError(syntaxError)
  const node = integer(args[2])
  const what = word(args[1])
  if (what === 'PAUSE') await admin.pauseHints(node)
  else if (what === 'RESUME') await admin.resumeHints(node)
  else if (what === 'DROP') await admin.dropHints(node)
  else throw new CommandError(syntaxError)
  return ok
}

/** RS.MAKEEXACT bucket [KEEPLATEST]. */
async function makeExact({ server }: Session, args: Arguments): Promise<Reply> {
  const keepLatest = flag(args.slice(1), 'KEEPLATEST')
  await makeExistingExact(server.cluster, (args[1] as Buffer).toString('latin1'), keepLatest)
  return ok
}

/** Whether the command has this flag as its only argument. Throws for any other argument. */
function flag(args: Arguments, name: string): boolean {
  if (args.length > 2 || (args.length === 2 && word(args[1]) !== name)) throw new CommandError(syntaxError)
  return args.length === 2
}

/** Encodes a comparison as JSON. A key appears as `key` if it is valid UTF-8, and as `hex` otherwise. */
function toJson(comparison: Comparison): string {
  const keys = comparison.keys.map(({ bucket, key }) => {
    const text = Buffer.from(key).toString('utf8')
    const isText = Buffer.from(text, 'utf8').equals(key)
    return isText ? { bucket, key: text } : { bucket, hex: Buffer.from(key).toString('hex') }
  })
  return JSON.stringify({ ...comparison, keys })
}

/** RS.VERIFY [TREES]. */
async function verify({ server }: Session, args: Arguments): Promise<Reply> {
  return toJson(await server.cluster.verify({ deep: !flag(args, 'TREES') }))
}

/** RS.REPAIR [DEEP]. */
async function repair({ server }: Session, args: Arguments): Promise<Reply> {
  return toJson(await server.cluster.admin.repair({ deep: flag(args, 'DEEP') }))
}

/** Parses the options of RS.PLAN JOIN, REPLACE n and WEIGHT n. */
function joinOptions(args: Arguments, from: number): Mutable<JoinOptions> {
  const join: Mutable<JoinOptions> = {}
  for (let i = from; i < args.length; i += 2) {
    const value = args[i + 1]
    if (value === undefined) throw new CommandError(syntaxError)
    const text = value.toString('utf8')
    const name = word(args[i])
    if (name === 'WEIGHT') join.weight = Number(text)
    else if (name === 'HOST') join.host = text
    else if (name === 'ZONE') join.zone = text
    else throw new CommandError(syntaxError)
  }
  return join
}

/** RS.PLAN JOIN [WEIGHT w] [HOST h] [ZONE z] | LEAVE n | REPLACE n [...] | WEIGHT n WEIGHT w. */
function plan({ server }: Session, args: Arguments): Reply {
  const what = word(args[1])
  const { admin } = server.cluster
  if (what === 'JOIN') return JSON.stringify(admin.plan({ join: [joinOptions(args, 2)] }))
  const node = integer(args[2])
  const join = joinOptions(args, 3)
  if (what === 'LEAVE' && args.length === 3) return JSON.stringify(admin.plan({ leave: [node] }))
  if (what === 'REPLACE') return JSON.stringify(admin.plan({ replace: [{ node, ...join }] }))
  if (what === 'WEIGHT' && join.weight !== undefined) {
    return JSON.stringify(admin.plan({ weight: [{ node, weight: join.weight }] }))
  }
  throw new CommandError(syntaxError)
}

async function commit({ server }: Session): Promise<Reply> {
  return JSON.stringify(await server.cluster.admin.commit())
}

interface OpenBackup {
  readonly frames: AsyncGenerator<Uint8Array, unknown>
  /** The frame that has been requested but is not ready yet. */
  next?: Promise<IteratorResult<Uint8Array, unknown>> | undefined
}

/** The backup in progress on each connection. */
const backups = new WeakMap<Session, OpenBackup>()

/** Cancels a connection's backup, because the client has disconnected or is starting another one. */
export function cancelBackup(session: Session): void {
  const open = backups.get(session)
  backups.delete(session)
  open?.frames.return(undefined).catch(() => {})
}

/** The longest wait for a frame before replying with an empty one, so that the client does not time out. */
const silentMsMax: Millis = 2_000
const nothingYet = new Uint8Array(0)

/**
 * RS.BACKUP [BUCKET name [SKIPCORRUPT]] starts a backup and replies with its first bytes. RS.BACKUP NEXT
 * replies with the following bytes, or null at the end.
 */
async function backup(session: Session, args: Arguments): Promise<Reply> {
  const skipsCorrupt = args.length === 4 && word(args[3]) === 'SKIPCORRUPT'
  const bucket =
    (args.length === 3 || skipsCorrupt) && word(args[1]) === 'BUCKET' ? String(args[2]) : undefined
  if (bucket !== undefined || !flag(args, 'NEXT')) {
    cancelBackup(session)
    backups.set(session, { frames: backupInThread(session.server.cluster, bucket, skipsCorrupt) })
  }
  const open = backups.get(session)
  if (open === undefined)
    throw new CommandError('ERR no backup is in progress on this connection: send RS.BACKUP first')
  open.next ??= open.frames.next()
  // Avoid an unhandled rejection if the frame fails after the client has disconnected.
  open.next.catch(() => {})
  const ready = await within(open.next, { ms: silentMsMax })
  if (ready === undefined) return nothingYet
  open.next = undefined
  if (ready.done !== true) return ready.value
  backups.delete(session)
  return null
}

/**
 * RS.IMPORT bucket [part ...] joins the parts and writes the lines, which are in the format of `ringspun
 * export`. Without parts, it replies with the rules that the lines have to follow.
 */
async function importEntries({ server }: Session, args: Arguments): Promise<Reply> {
  const cluster = server.cluster as Cluster & ImportTarget
  const bucket = String(args[1])
  if (args.length === 2) return JSON.stringify(rulesOf(cluster, bucket))
  return JSON.stringify(await importLines(cluster, bucket, splitLines(Buffer.concat(args.slice(2)))))
}

export const adminCommands: readonly Command[] = [
  adminCommand('rs.status', -1, 'free', status),
  adminCommand('rs.queues', 1, 'free', queues),
  adminCommand('rs.figures', 1, 'free', showMetrics),
  adminCommand('rs.explain', 4, 'free', explain),
  adminCommand('rs.ring', 1, 'free', ({ server }) => JSON.stringify(server.cluster.admin.ring())),
  adminCommand('rs.nodes', 1, 'free', ({ server }) => JSON.stringify(server.cluster.status().nodes)),
  adminCommand('rs.plan', -2, 'alone', plan),
  adminCommand('rs.commit', 1, 'alone', commit),
  adminCommand('rs.transfers', 1, 'free', ({ server }) => JSON.stringify(server.cluster.admin.transfers())),
  adminCommand('rs.hints', -1, 'alone', hints),
  adminCommand('rs.verify', -1, 'alone', verify),
  adminCommand('rs.backup', -1, 'alone', backup),
  adminCommand('rs.import', -2, 'alone', importEntries),
  adminCommand('rs.makeexact', -2, 'alone', makeExact),
  adminCommand('rs.repair', -1, 'alone', repair),
]
