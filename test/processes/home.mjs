// The settings for a home that lives in the holder's memory, and is lost when the holder exits.

import { SimulatedHome } from '../../build/simulation/home/simulated-home.js'

const clock = {
  now: () => performance.now(),
  wall: Date.now,
  after(ms, run) {
    const timer = setTimeout(run, ms).unref()
    return () => clearTimeout(timer)
  },
}

const engine = new SimulatedHome({ clock, random: Math.random })
export const home = {
  host: 'shared',
  /** A failed open closes its connection, so each attempt gets a new one. */
  get home() {
    return engine.connect('shared')
  },
  join: true,
  closeTimeoutMs: 60_000,
}
