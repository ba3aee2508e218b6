// The handshake with the home. The host joins, publishes a heartbeat, and waits for that heartbeat to arrive
// on its own watch. The round trip gives it the home's clock and reveals whether the home has been rolled
// back.
//
// The home accepts a heartbeat only as the replacement of this host's previous one. If the home no longer has
// the last heartbeat that the host knows, it was rolled back and may be missing any entry.

import { isErrorCode, RingspunError, withRemedy } from '../base/errors.js'
import { backOff } from '../base/retry.js'
import type { Millis } from '../base/units.js'
import type { HomeNews, LocalCopies, Revision } from './home.js'
import { parseHeartbeat } from './hosts.js'
import type { ReplicatorParts } from './parts.js'
import type { Progress } from './progress.js'
import { homeText, type Identity, newIdentity, parseHomeText } from './record.js'
import type { HandshakeResult } from './session-observer.js'
import { withTimeout } from './timing.js'
import { readUntil } from './watches.js'

type HeartbeatNews = Extract<HomeNews, { type: 'beat' }>
type HandshakeParts = ReplicatorParts & { readonly progress: Readonly<Progress> }

const triesMax = 5

/** Performs the handshake. `text` builds the content of each heartbeat. */
export async function handshake(
  parts: HandshakeParts,
  text: (isAfterLoss: boolean) => string,
): Promise<HandshakeResult> {
  const { home, clock, host } = parts
  const { directory, beat, beatAt } = parts.progress
  const { position } = parts.progress.saved
  const { latest } = parts.known
  let expected = beat
  let isOldDirectory = false
  let isAfterLoss = false
  let isRenamed = false
  let hasPredecessor = false
  for (let tries = 0; tries < triesMax; tries++) {
    const isLost = isAfterLoss || (expected < beat && !isRenamed)
    const response = await withTimeout(clock, 'a heartbeat', () => home.beat(text(isLost), expected, host))
    if (response !== 'changed') {
      const delivered = await nextHeartbeat(parts, response - 1)
      if (delivered === undefined) throw new Error('the watch on the home has stopped delivering changes')
      const { revision, at } = delivered
      return { revision, at, isRolledBack: isLost || response <= latest, isOldDirectory, hasPredecessor }
    }
    // Either the response to a later heartbeat was lost, or the home has an earlier heartbeat.
    const last = (await nextHeartbeat(parts, Math.max(0, expected - 1))) ?? (await nextHeartbeat(parts, 0))
    expected = last?.revision ?? 0
    const isHomeIncomplete = last && parts.progress.observer?.replacing(last.text, last.revision)
    const delivered = last && parseHeartbeat(last.text)
    if (last === undefined || delivered?.directory !== directory) {
      hasPredecessor = last !== undefined
      // The heartbeats of a host that took this name would otherwise hide the loss of this directory's own.
      if (isHomeIncomplete && !parts.progress.isIncomplete) isAfterLoss = true
      isRenamed = await hasSignOff(parts)
      continue
    }
    // The host has sent heartbeats elsewhere since then. A previous home is back, and is missing whatever the
    // other home received in the meantime.
    if (last.at < beatAt) isAfterLoss = true
    // A position beyond the heartbeat's own revision predates a rollback of the home, and proves nothing.
    else if (delivered.position > position && delivered.position < expected) isOldDirectory = true
    // An earlier handshake detected the loss, but did not complete.
    if (delivered.isAfterLoss) isAfterLoss = true
  }
  throw new RingspunError('home-mismatch', `several hosts are named ${host}: give each its own name`)
}

/**
 * Whether the home still has this directory's sign-off under an earlier host name. A volume that moves to
 * another machine must not mistake the absence of its new name for a rollback.
 */
async function hasSignOff(parts: HandshakeParts): Promise<boolean> {
  const { awayMs, beat, beatAt, directory } = parts.progress
  const isSignOff = ({ text, at }: HeartbeatNews) => {
    const found = parseHeartbeat(text)
    return found?.directory === directory && found.awayMs !== undefined && at >= beatAt
  }
  // A new directory has `awayMs` too, but no earlier heartbeat.
  if (awayMs === undefined || beat === 0) return false
  return (await nextHeartbeat(parts, beat - 1, isSignOff)) !== undefined
}

/**
 * Returns the first matching heartbeat after the given revision. By default, this host's heartbeats match.
 */
async function nextHeartbeat(
  parts: ReplicatorParts,
  after: Revision,
  matches = (news: HeartbeatNews) => news.host === parts.host,
): Promise<HeartbeatNews | undefined> {
  const found = await readUntil(parts, after, (news) => news.type === 'beat' && matches(news))
  return found as HeartbeatNews | undefined
}

// Joining: checks whether a home is the one that the data directory belongs to.

/** How long a host waits for its home on the first start, when it cannot proceed without it. */
const firstMsMax: Millis = 10_000
/** A shorter attempt would fail with its own timeout, and hide the reason why the home is not responding. */
const tryMsMin: Millis = 500
/**
 * On later starts, the host proceeds without its home, unless the home identifies itself as a different one
 * within this time.
 */
const againMsMax: Millis = 2_000
const joinMsMax: Millis = 10_000
/**
 * How long to wait before giving an empty home a new descriptor. The home may merely have lost its
 * descriptor, and the hosts that know it restore it within this time: they notice within a second, or two
 * seconds after their server is back. A new descriptor would make it a different home, which those hosts
 * would refuse.
 */
const joinWaitMs: Millis = 3_000

async function identityOf(
  { home, clock, create }: ReplicatorParts,
  proposed: Identity,
  ms: Millis,
  waitMs: Millis = 0,
): Promise<Identity> {
  // Only a new descriptor is proposed with a wait. A host may always restore the descriptor that it knows.
  const patienceMs = waitMs > 0 && create === false ? Number.POSITIVE_INFINITY : waitMs
  const join = () => home.join(homeText(proposed), patienceMs).catch(refusedByHome)
  return parseHomeText(await withTimeout(clock, 'a join', join, ms + waitMs))
}

/** Rethrows any error with a ringspun code as a `RingspunError`. This is how a custom home refuses a join. */
function refusedByHome(error: unknown): never {
  const { code = '', message } = Object(error) as Partial<RingspunError>
  if (error instanceof RingspunError || !isErrorCode(code)) throw error
  throw new RingspunError(code, `${message}`, {}, error)
}

/** Throws `home-mismatch` if the home does not have this identity. */
export async function joinAgain(parts: ReplicatorParts, { set, secret }: Identity): Promise<void> {
  const found = await identityOf(parts, { set, secret }, joinMsMax)
  if (found.set !== set) throw mismatch('the data directory belongs to another home')
}

interface Joined {
  readonly identity: Identity
  /** False if the host is starting without its home. */
  readonly hasResponded: boolean
  /** True if this host has just created the home. */
  readonly isFounder?: boolean
}

/**
 * Joins the home at startup. Throws `home-mismatch` or `home-invalid`, or `unavailable` if the home is
 * required but does not respond.
 */
export async function joinAtStartup(parts: ReplicatorParts, known: Identity | undefined): Promise<Joined> {
  if (known === undefined) return joinFirstTime(parts)
  let found: Identity
  try {
    found = await identityOf(parts, known, againMsMax)
  } catch (error) {
    if (error instanceof RingspunError && error.outcome === 'refused' && error.code !== 'unavailable')
      throw error
    return { identity: known, hasResponded: false }
  }
  if (found.set === known.set) return { identity: known, hasResponded: true }
  if (parts.join) return { identity: found, hasResponded: true }
  throw mismatch('the data directory belongs to another home')
}

async function joinFirstTime(parts: ReplicatorParts): Promise<Joined> {
  const { clock, random, pauses, local, join } = parts
  const proposed = newIdentity(random)
  const until = clock.now() + firstMsMax
  for (let failures = 0; ; failures++) {
    try {
      const found = await identityOf(parts, proposed, until - clock.now(), joinWaitMs)
      const isFounder = found.set === proposed.set
      if (isFounder || join || !(await hasKeys(local)) || !(await hasEntries(parts)))
        return { identity: found, hasResponded: true, isFounder }
      throw mismatch('both the data directory and the home have data, and they have never been connected')
    } catch (error) {
      if (error instanceof RingspunError) throw error
      await pauses.for(backOff(failures, 50, 1_000, random))
      if (clock.now() + tryMsMin < until) continue
      if (parts.create === false) throw notCreated(error)
      const reason = `the home must be reachable on the first start of a host, but it did not respond: ${String(error)}`
      const remedy = "check the home's address, and that its server is running; nats-server needs --jetstream"
      throw withRemedy(new RingspunError('unavailable', reason, {}, error), remedy)
    }
  }
}

function notCreated(cause: unknown): RingspunError {
  const reason = `the home is empty or unreachable, and \`create: false\` forbids creating it: ${String(cause)}`
  const remedy =
    "check the home's server, and start a host that has the data; only for a new home, start one host with `create: true`"
  return withRemedy(new RingspunError('unavailable', reason, {}, cause), remedy)
}

function mismatch(reason: string): RingspunError {
  return new RingspunError('home-mismatch', reason)
}

export async function hasKeys(local: LocalCopies): Promise<boolean> {
  for await (const _ of local.walk(0)) return true
  return false
}

async function hasEntries(parts: ReplicatorParts): Promise<boolean> {
  return (await readUntil(parts, 0, (news) => news.type === 'entry')) !== undefined
}
