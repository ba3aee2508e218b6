// The stream that keeps a home. It is made if there is none, and refused if it would forget entries by itself.

import { randomBytes } from 'node:crypto'
import {
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamManager,
  type jetstreamManager,
  type StreamConfig,
  type StreamInfo,
} from '@nats-io/jetstream'
import { RingspunError } from '../../base/errors.js'

/** With these a stream keeps the last entry of each subject, until ringspun removes it. */
const needed = {
  storage: 'file',
  retention: 'limits',
  discard: 'new',
  discard_new_per_subject: false,
  max_msgs_per_subject: 1,
  max_age: 0,
  no_ack: false,
  deny_purge: false,
} as const satisfies Partial<StreamConfig>

const replicasDefault = 3
/** A server says so that belongs to no cluster, when it is asked for more than one replica. */
const noCluster = 10_074
/** Leaders of a cluster say so while the last message is on its way to the other servers. Clients before 3.3 have no name for it. */
const wrongLastUnknown = 10_164

/** What the client library says when no server answers for a subject. */
export const notEnabled = 'jetstream is not enabled'

/** `replicas`: of a new stream. Undefined: 3, or 1 where the server belongs to no cluster. */
export async function prepareStream(
  manager: JetStreamManager,
  name: string,
  subject: string,
  replicas: number | undefined,
): Promise<StreamInfo> {
  const stream = (await find(manager, name)) ?? (await make(manager, name, subject, replicas))
  check(stream.config, subject)
  return stream
}

async function find(manager: JetStreamManager, name: string): Promise<StreamInfo | undefined> {
  try {
    return await manager.streams.info(name)
  } catch (error) {
    if (codeOf(error) === JetStreamApiCodes.StreamNotFound) return undefined
    throw error
  }
}

async function make(
  manager: JetStreamManager,
  name: string,
  subject: string,
  replicas: number | undefined,
): Promise<StreamInfo> {
  const num_replicas = replicas ?? replicasDefault
  try {
    const description = 'A home of ringspun'
    const config = { ...needed, name, subjects: [subject], description, allow_direct: false, num_replicas }
    return await manager.streams.add(config)
  } catch (error) {
    if (replicas === undefined && codeOf(error) === noCluster) return make(manager, name, subject, 1)
    // Another host may have made it meanwhile.
    const made = await find(manager, name)
    if (made !== undefined) return made
    const reason = `JetStream could not create the stream ${name} with ${num_replicas} replicas: ${(error as Error).message}`
    throw new Error(reason, { cause: error })
  }
}

/** Throws `home-invalid`. Servers leave out settings that are false. */
function check(config: StreamConfig, subject: string): void {
  const found = config as unknown as Readonly<Record<string, unknown>>
  const faults = Object.entries(needed)
    .filter(([name, value]) => (found[name] ?? false) !== value)
    .map(([name, value]) => `${name} ${String(value)} (it has ${String(found[name])})`)
  if (!config.subjects?.includes(subject)) faults.push(`the subject ${subject}`)
  if (faults.length === 0) return
  const reason = `the stream ${config.name} would not keep everything: a home needs ${faults.join(', ')}`
  throw new RingspunError('home-invalid', reason, { stream: config.name })
}

/** Of an answer of JetStream. Undefined for other errors. */
function codeOf(error: unknown): number | undefined {
  return error instanceof JetStreamApiError ? error.code : undefined
}

/** True when a message was refused because its subject has another last one than it expects. */
export function isOvertaken(error: unknown): boolean {
  const code = codeOf(error)
  return code === JetStreamApiCodes.StreamWrongLastSequence || code === wrongLastUnknown
}

// What the adapter uses of the client library of NATS, beside JetStream.

export type NatsConnection = Parameters<typeof jetstreamManager>[0]
export type Subscription = ReturnType<NatsConnection['subscribe']>
export type Message = Subscription extends AsyncIterable<infer M> ? M : never

interface Client {
  readonly connection: NatsConnection
  readonly manager: JetStreamManager
}

/**
 * A new subject for answers. The user of a connection may have the right to some inboxes only. Clients before 3.3 say which by the connection
 * alone.
 */
export function newInbox({ connection, manager }: Client): string {
  const { options } = connection as { readonly options?: { readonly inboxPrefix?: string } }
  const prefix = manager.getOptions().watcherPrefix || options?.inboxPrefix || '_INBOX'
  return `${prefix}.${randomBytes(12).toString('hex')}`
}

// Warns of servers of NATS that may accept two puts for one revision. ringspun finds the difference and mends it, but until then a put that
// waited for the home may be missing there.

const good = [2, 9, 21]
const warned = new Set<string>()

/** Once for each version. */
export function warnOfOldServer(version: string): void {
  if (warned.has(version) || !isBefore(version, good)) return
  warned.add(version)
  const text = `nats-server ${version} may lose an acknowledged write in a cluster, until a host of ringspun notices: use ${good.join('.')} or later`
  process.emitWarning(text, { type: 'RingspunWarning', code: 'old-nats-server' })
}

function isBefore(version: string, other: readonly number[]): boolean {
  const parts = version.split(/[.-]/, other.length).map(Number)
  const at = other.findIndex((part, index) => part !== parts[index])
  return at >= 0 && (parts[at] as number) < (other[at] as number)
}
