// The settings of a home in the memory of the holder, which is gone with it.

import { SimulatedHome } from '../../dist/lab/sim/home/simulated-home.js'

const clock = {
  now: () => performance.now(),
  wall: Date.now,
  after(ms, run) {
    const timer = setTimeout(run, ms).unref()
    return { cancel: () => clearTimeout(timer) }
  },
}

const engine = new SimulatedHome({ clock, random: Math.random })
export const home = { host: 'shared', home: engine.connect('shared'), join: true }
