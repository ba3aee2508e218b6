// Opens watches on the home, with the timeouts that a home need not have.
//
// Invariant: a watch delivers nothing once it has been closed or has timed out.

import type { Millis } from '../base/units.js'
import type { Home, HomeNews, HomeWatch, Revision } from './home.js'
import type { ReplicatorParts } from './parts.js'
import { type ReplicatorClock, withTimeout } from './timing.js'

const silentMsMax: Millis = 2_000

/**
 * Returns the first match after the given revision, or undefined if the watch reaches the end or goes quiet.
 * `pace` applies backpressure.
 */
export async function readUntil(
  { home, clock }: ReplicatorParts,
  after: Revision,
  matches: (news: HomeNews) => boolean,
  pace?: () => Promise<void> | undefined,
): Promise<HomeNews | undefined> {
  let receivedAt: Millis
  let found: HomeNews | undefined
  let isOver = false
  let end = () => {}
  const ended = new Promise<void>((resolve) => {
    end = () => {
      isOver = true
      resolve()
    }
  })
  const watch = await openWatch(home, clock, after, (news) => {
    receivedAt = clock.now()
    if (matches(news)) found ??= news
    if (found !== undefined || news.pending === 0) end()
    return pace?.()
  })
  const checkTimeout = () => {
    if (isOver) return
    const silentMs = clock.now() - receivedAt
    if (silentMs >= silentMsMax) end()
    else clock.after(Math.max(1, silentMsMax - silentMs), checkTimeout)
  }
  if (watch.isAtEnd) end()
  // The time that the watch took to open says nothing about what it will deliver.
  receivedAt = clock.now()
  checkTimeout()
  await ended
  watch.close()
  return found
}

/** Opens a watch with a timeout. A watch that opens after the timeout is closed, and delivers nothing. */
export async function openWatch(
  home: Home,
  clock: ReplicatorClock,
  after: Revision,
  onNews: (news: HomeNews) => void | Promise<void>,
  interrupted: () => void = () => {},
): Promise<HomeWatch> {
  let isOver = false
  const opening = home.watch(
    after,
    (news) => (isOver ? undefined : onNews(news)),
    () => isOver || interrupted(),
  )
  try {
    const watch = await withTimeout(clock, 'a watch', () => opening)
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
