// The stream that stores a home. It is created if it does not exist, and refused if its settings could
// discard entries.

import { randomBytes } from 'node:crypto'
import {
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamManager,
  type jetstreamManager,
  type StreamConfig,
  type StreamInfo,
} from '@nats-io/jetstream'
import { RingspunError, withRemedy } from '../../base/errors.js'

/** The settings with which a stream keeps the last entry of each subject until ringspun removes it. */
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

export const replicasDefault = 3
/** The error code from a non-clustered server that is asked for more than one replica. */
const noCluster = 10_074
/**
 * The error code from a cluster's leader while the subject's last message is still being replicated. Clients
 * before 3.3 have no name for it.
 */
const wrongLastUnknown = 10_164
/** The error codes for a message that exceeds the storage of the account or the server. */
const storageExceeded = [10_002, 10_023]
/** The error code for a message that the stream did not store. The description names the limit, if any. */
const storeFailed = 10_077
/** The error codes for a new stream that needs a size, is too large, or is one stream too many. */
const streamRefused = [10_113, 10_122, 10_047, 10_002, 10_027]

/** The settings that apply only to a new stream. */
export interface NewStream {
  readonly replicas: number | undefined
  readonly maxBytes: number | undefined
}

/** The client library's error message when no server responds for a subject. */
export const notEnabled = 'jetstream is not enabled'

/** The stream does not exist, and this host may not create it. */
export class StreamMissing extends Error {}

/** Finds the stream, or creates it if `settings` are given, and validates it. */
export async function prepareStream(
  manager: JetStreamManager,
  name: string,
  subject: string,
  settings: NewStream | undefined,
): Promise<StreamInfo> {
  const stream = (await find(manager, name)) ?? (settings && (await create(manager, name, subject, settings)))
  if (stream === undefined) throw new StreamMissing(`the stream ${name} does not exist`)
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

async function create(
  manager: JetStreamManager,
  name: string,
  subject: string,
  { replicas, maxBytes }: NewStream,
): Promise<StreamInfo> {
  const num_replicas = replicas ?? replicasDefault
  try {
    const description = 'A home of ringspun'
    const config = { ...needed, name, subjects: [subject], description, allow_direct: false, num_replicas }
    return await manager.streams.add({ ...config, max_bytes: maxBytes ?? -1 })
  } catch (error) {
    if (replicas === undefined && codeOf(error) === noCluster)
      return create(manager, name, subject, { replicas: 1, maxBytes })
    // Another host may have created the stream in the meantime.
    const existing = await find(manager, name)
    if (existing !== undefined) return existing
    const reason = `JetStream could not create the stream ${name} with ${num_replicas} replicas: ${(error as Error).message}`
    if (!streamRefused.includes(codeOf(error) ?? 0)) throw new Error(reason, { cause: error })
    const remedy = "pass jetstream() a maxBytes that the NATS account allows, or raise the account's limits"
    throw withRemedy(new RingspunError('home-invalid', reason, { stream: name }, error), remedy)
  }
}

/** Throws `home-invalid` if the settings are unsuitable. Servers omit settings that are false. */
function check(config: StreamConfig, subject: string): void {
  const found = config as unknown as Readonly<Record<string, unknown>>
  const faults = Object.entries(needed)
    .filter(([name, value]) => (found[name] ?? false) !== value)
    .map(([name, value]) => `${name} ${String(value)} (it has ${String(found[name])})`)
  if (!config.subjects?.includes(subject)) faults.push(`the subject ${subject}`)
  if (faults.length === 0) return
  const reason = `the stream ${config.name} could discard entries: a home needs ${faults.join(', ')}`
  throw new RingspunError('home-invalid', reason, { stream: config.name })
}

/** Returns the code of a JetStream API error, or undefined for other errors. */
function codeOf(error: unknown): number | undefined {
  return error instanceof JetStreamApiError ? error.code : undefined
}

/** Whether a message was refused because its subject's last revision was not the expected one. */
export function isRevisionConflict(error: unknown): boolean {
  const code = codeOf(error)
  return code === JetStreamApiCodes.StreamWrongLastSequence || code === wrongLastUnknown
}

/** Whether a message was refused because the stream, the account or the server has reached its limit. */
export function isOutOfSpace(error: unknown): boolean {
  const code = codeOf(error) ?? 0
  return storageExceeded.includes(code) || (code === storeFailed && /maximum/.test((error as Error).message))
}

// The parts of the core NATS client that the adapter uses in addition to JetStream.

export type NatsConnection = Parameters<typeof jetstreamManager>[0]
export type Subscription = ReturnType<NatsConnection['subscribe']>
export type Message = Subscription extends AsyncIterable<infer M> ? M : never

interface Client {
  readonly connection: NatsConnection
  readonly manager: JetStreamManager
}

/**
 * Returns a new subject for replies. It uses the configured inbox prefix, because the connection's user may
 * be restricted to certain inboxes. Clients before 3.3 expose that prefix only on the connection.
 */
export function newInbox({ connection, manager }: Client): string {
  const { options } = connection as { readonly options?: { readonly inboxPrefix?: string } }
  const prefix = manager.getOptions().watcherPrefix || options?.inboxPrefix || '_INBOX'
  return `${prefix}.${randomBytes(12).toString('hex')}`
}
