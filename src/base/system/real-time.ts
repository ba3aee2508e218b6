// Node's own clocks and timers, captured when the package is imported. An application's tests may replace the
// global ones with fakes, which would never run a turn while the other threads keep running. jsdom's timers
// are plain numbers, and keep the process alive.

import * as timers from 'node:timers'

export const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers
export const { queueMicrotask } = globalThis
export const { hrtime } = process
export const systemNow = Date.now
/** When the package was imported. The rest of the library may be loaded much later. */
export const loadedAt: number = systemNow()
