// How a host begins to talk with its home: it beats, and hears that beat. So it learns the home's clock, and whether the home is still what it
// was.
//
// The home takes a beat only in place of this host's last one. If it has no longer the last beat that this host knows, it was set back to an
// earlier state, and may lack anything.

import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Home, HomeNews, HomeWatch, Revision } from './home.js'
import { parseBeat } from './hosts.js'
import { answered, type CarrierClock } from './owed-keys.js'
import type { CarrierParts } from './parts.js'
import type { Progress } from './progress.js'

type BeatNews = Extract<HomeNews, { type: 'beat' }>

const triesMax = 5
const silentMsMax: Millis = 2_000

export interface Met {
  readonly revision: Revision
  /** The home's clock. */
  readonly at: Millis
  readonly isSetBack: boolean
  /** This host has told the home a later position than its record has: the data directory comes from a backup. */
  readonly isOldDirectory: boolean
}

/** `text` makes the beats. */
export async function meet(
  parts: CarrierParts & { readonly progress: Progress },
  text: (isAfterLoss: boolean) => string,
): Promise<Met> {
  const { home, clock, host } = parts
  const { directory, beat, beatAt } = parts.progress
  const { position } = parts.progress.saved
  const { latest } = parts.known
  let expected = beat
  let isOldDirectory = false
  let isAfterLoss = false
  for (let tries = 0; tries < triesMax; tries++) {
    const isLost = isAfterLoss || expected < beat
    const answer = await answered(clock, 'a beat', () => home.beat(text(isLost), expected))
    if (answer !== 'changed') {
      const told = await nextBeat(parts, answer - 1)
      if (told === undefined) throw new Error('the watch of the home is silent')
      const { revision, at } = told
      return { revision, at, isSetBack: isLost || answer <= latest, isOldDirectory }
    }
    // The answer to a later beat was lost, or the home has an earlier one.
    const last = (await nextBeat(parts, Math.max(0, expected - 1))) ?? (await nextBeat(parts, 0))
    expected = last?.revision ?? 0
    const told = last && parseBeat(last.text)
    if (last === undefined || told?.directory !== directory) continue
    // The host has beaten elsewhere since: an earlier home is back, and lacks what another one has had meanwhile.
    if (last.at < beatAt) isAfterLoss = true
    // A position beyond the beat itself is older than a set-back of the home.
    else if (told.position > position && told.position < expected) isOldDirectory = true
    // An earlier meeting has found out, and did not come to its end.
    if (told.isAfterLoss) isAfterLoss = true
  }
  throw new RingspunError('home-mismatch', `several hosts are called ${host}: give each its own name`)
}

/** The first beat of this host that the home has after this revision. */
async function nextBeat(parts: CarrierParts, after: Revision): Promise<BeatNews | undefined> {
  const { home, clock, host } = parts
  let heardAt = clock.now()
  let found: BeatNews | undefined
  let isOver = false
  let end = () => {}
  const ended = new Promise<void>((resolve) => {
    end = () => {
      isOver = true
      resolve()
    }
  })
  const watch = await openWatch(home, clock, after, (news) => {
    heardAt = clock.now()
    if (news.type === 'beat' && news.host === host) found ??= news
    if (found !== undefined || news.pending === 0) end()
  })
  const look = () => {
    if (isOver) return
    const silentMs = clock.now() - heardAt
    if (silentMs >= silentMsMax) end()
    else clock.after(Math.max(1, silentMsMax - silentMs), look)
  }
  if (watch.isAtEnd) end()
  look()
  await ended
  watch.close()
  return found
}

/** A watch that begins too late is closed, and tells nothing. */
export async function openWatch(
  home: Home,
  clock: CarrierClock,
  after: Revision,
  tell: (news: HomeNews) => void | Promise<void>,
  interrupted: () => void = () => {},
): Promise<HomeWatch> {
  let isOver = false
  const opening = home.watch(
    after,
    (news) => (isOver ? undefined : tell(news)),
    () => isOver || interrupted(),
  )
  try {
    const watch = await answered(clock, 'a watch', () => opening)
    return {
      isAtEnd: watch.isAtEnd === true,
      close() {
        isOver = true
        watch.close()
      },
    }
  } catch (error) {
    isOver = true
    opening.then(
      (watch) => watch.close(),
      () => {},
    )
    throw error
  }
}
