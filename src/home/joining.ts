// Finds out whether a home is the one that a data directory belongs to.

import { isErrorCode, RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Home, LocalCopies } from './home.js'
import { openWatch } from './meeting.js'
import { answered, backOff, type CarrierClock } from './owed-keys.js'
import type { CarrierParts } from './parts.js'
import { homeText, type Identity, newIdentity, parseHomeText } from './record.js'

/** The first time a host needs its home. It waits so long for it. */
const firstMsMax: Millis = 10_000
/** A shorter try would end by its own deadline, and hide why the home does not answer. */
const tryMsMin: Millis = 500
/** Later it starts without, unless the home says within this time that it is another. */
const againMsMax: Millis = 2_000
const joinMsMax: Millis = 10_000
const silentMsMax: Millis = 2_000
/**
 * A home that knows no text may have lost it. Hosts that know it bring it back within this time: they notice within a second, or two seconds
 * after their server is back. A new text would make another home of this one, which they refuse.
 */
const patienceMs: Millis = 3_000

async function identityOf(
  { home, clock }: CarrierParts,
  proposed: Identity,
  ms: Millis,
  patience: Millis = 0,
): Promise<Identity> {
  const join = () => home.join(homeText(proposed), patience).catch(refusedByHome)
  return parseHomeText(await answered(clock, 'a join', join, ms + patience))
}

/** A home that an application brings itself refuses by the code of any error. */
function refusedByHome(error: unknown): never {
  const { code = '', message } = Object(error) as Partial<RingspunError>
  if (error instanceof RingspunError || !isErrorCode(code)) throw error
  throw new RingspunError(code, `${message}`, {}, error)
}

/** Throws `home-mismatch` for another home than this. */
export async function joinAgain(parts: CarrierParts, { set, secret }: Identity): Promise<void> {
  const found = await identityOf(parts, { set, secret }, joinMsMax)
  if (found.set !== set) throw mismatch('the data directory belongs to another home')
}

interface Joined {
  readonly identity: Identity
  /** False: the host begins without its home. */
  readonly hasAnswered: boolean
}

/** Throws `home-mismatch`, `home-invalid`, and `unavailable` for a home that does not answer when it is needed. */
export async function joinFirst(parts: CarrierParts, known: Identity | undefined): Promise<Joined> {
  if (known === undefined) return { identity: await meetFirst(parts), hasAnswered: true }
  let found: Identity
  try {
    found = await identityOf(parts, known, againMsMax)
  } catch (error) {
    if (error instanceof RingspunError && error.outcome === 'refused' && error.code !== 'unavailable')
      throw error
    return { identity: known, hasAnswered: false }
  }
  if (found.set === known.set) return { identity: known, hasAnswered: true }
  if (parts.join) return { identity: found, hasAnswered: true }
  throw mismatch('the data directory belongs to another home')
}

async function meetFirst(parts: CarrierParts): Promise<Identity> {
  const { clock, random, pauses, local, home, join } = parts
  const proposed = newIdentity(random)
  const until = clock.now() + firstMsMax
  for (let failures = 0; ; failures++) {
    try {
      const found = await identityOf(parts, proposed, until - clock.now(), patienceMs)
      if (found.set === proposed.set || join || !(await hasKeys(local)) || !(await hasEntries(home, clock)))
        return found
      throw mismatch('both the data directory and the home have data, and have never met')
    } catch (error) {
      if (error instanceof RingspunError) throw error
      await pauses.for(backOff(failures, 50, 1_000, random))
      if (clock.now() + tryMsMin < until) continue
      const reason = `a host needs its home when it starts with it for the first time, and the home did not answer: ${String(error)}`
      throw new RingspunError('unavailable', reason, {}, error)
    }
  }
}

function mismatch(reason: string): RingspunError {
  return new RingspunError('home-mismatch', reason)
}

async function hasKeys(local: LocalCopies): Promise<boolean> {
  for await (const _ of local.walk(0)) return true
  return false
}

/** A home without entries may tell nothing at all. */
async function hasEntries(home: Home, clock: CarrierClock): Promise<boolean> {
  let end = (_: boolean) => {}
  const found = new Promise<boolean>((resolve) => {
    end = resolve
  })
  const timer = clock.after(silentMsMax, () => end(false))
  const watch = await openWatch(home, clock, 0, (news) => {
    if (news.type === 'entry') end(true)
    else if (news.pending === 0) end(false)
  })
  if (watch.isAtEnd) end(false)
  const has = await found
  timer.cancel()
  watch.close()
  return has
}
