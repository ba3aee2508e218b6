// Node's own clocks and timers, captured when the package is imported. An application's tests may replace the
// global ones with fakes, which would never run a turn while the other threads keep running. jsdom's timers
// are plain numbers, and keep the process alive.

import * as timers from 'node:timers'
import { realDate, realTimers, unfaked } from './fake-timers.js'

export const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = realTimers(timers)
export const queueMicrotask = unfaked(globalThis, 'queueMicrotask')
export const hrtime = unfaked(process, 'hrtime')
export const systemNow = realDate().now
/** When the package was imported. The rest of the library may be loaded much later. */
export const loadedAt: number = systemNow()
