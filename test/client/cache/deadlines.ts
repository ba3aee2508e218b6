// The deadlines of a cache's changes, for tests that have no cluster.

import { pauses } from '../../../dist/client/requests/ticker.js'
import { CallDeadline, Deadlines } from '../../../dist/client/requests/window/deadline.js'
import { now } from '../../../dist/runtime/threads/clock.js'

const thread = new Deadlines(now, pauses)

export const fixed = (timeoutMs = 60_000) => new CallDeadline(thread, timeoutMs, 'pausable')
export const elastic = (timeoutMs: number) => new CallDeadline(thread, timeoutMs, 'elastic')
