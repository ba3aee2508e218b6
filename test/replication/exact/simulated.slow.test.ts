// Three real deciders and replicators on the simulated home, in virtual time, so a seed reproduces a run.
// The home loses responses, serves stale gets, refuses puts that it has stored, and is emptied once.

import { expect, it } from 'vitest'
import { drawHomeFaults } from '../../../build/simulation/home/simulated-home.js'
import { seededRandom } from '../../../dist/base/random.js'
import { freshSeeds } from '../../support/rotation.js'
import { seeds } from '../../support/runs.js'
import { startHome, startHost } from './simulated-host.js'
import { type Caller, Workload } from './workload.js'

it.each([...seeds(1, 40), ...freshSeeds(50)])(
  'keeps registers and counters linearizable on a faulty home, with seed %i',
  async (seed) => {
    const random = seededRandom(seed)
    const { time, home } = startHome(random)
    const starting = Promise.all(['a', 'b', 'c'].map((name) => startHost(home, name, random)))
    await time.pass(2_000)
    const hosts = await starting
    const load = new Workload(random)
    const drawn = drawHomeFaults(random)
    home.faults = { ...drawn, twice: 0, lost: drawn.lost / 10, deadWatch: drawn.deadWatch / 10 }
    let isRunning = true
    const repeat = async (host: Caller) => {
      while (isRunning) {
        await (random() < 0.3 ? load.increment(host, 'add') : load.register(host))
        await new Promise<void>((resolve) => time.after(200 * random(), resolve))
      }
    }
    const callers = [...hosts, ...hosts].map(repeat)
    await time.pass(5_000)
    home.cutOff('c')
    await time.pass(4_000 * random())
    home.rollBack(0, 100 + 1_000 * random())
    await time.pass(10_000 * random())
    home.reconnect('c')
    await time.pass(25_000)
    // The faults may have prolonged the pause after the loss, during which every call is refused.
    for (let second = 0; second < 60 && load.total <= 10; second++) await time.pass(1_000)
    home.heal()
    isRunning = false
    const isPaused = () => hosts.some(({ replicator }) => replicator.status().pauses.length > 0)
    for (let second = 0; second < 30 && isPaused(); second++) await time.pass(1_000)
    const finished = Promise.all(callers).then(() => load.finish(hosts[0] as Caller))
    await time.pass(60_000)
    await finished
    expect(load.problems()).toEqual([])
    expect(load.total).toBeGreaterThan(10)
  },
)
