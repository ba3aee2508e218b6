// Chaos rounds in which the threads of an in-process cluster die or hang while writers use w = 1 and dw = 0.
// The causes are `terminate`, an uncaught error, a full heap and a blocked event loop. Shared memory outlives
// its thread, so no acknowledged write may be lost.

import { join } from 'node:path'
import { check, Load, whole } from './load.mjs'
import { commonOptions, folder, random, sleep, Tally } from './tools.mjs'

/** How long a thread may take to exit and restart on a busy machine. */
const rebornMsMax = 180_000

/**
 * Runs half of the cycles with a data directory, and the rest in memory only. `act` runs cycles until their
 * total reaches `last`.
 */
async function hurt(name, nodes, cycles, act) {
  const { Cluster } = await import('../../dist/index.js')
  const tally = new Tally(`${name}, w 1, dw 0`)
  for (const [place, last] of [
    [{ dir: join(folder(), 'data') }, Math.ceil(cycles / 2)],
    [{}, cycles],
  ]) {
    const lines = []
    const log = (_level, text) => lines.push(text)
    const cluster = await Cluster.open({
      conflicts: 'siblings',
      ...commonOptions,
      nodes,
      partitions: 64,
      memory: 16 * 1024 * 1024,
      ...place,
      log,
    })
    const load = new Load(cluster.bucket('chaos', { n: 3, w: 1, dw: 0 }), 128)
    load.start()
    await load.more(500)
    await act({ cluster, tally, load, victims: new Victims(cluster), lines, last })
    await load.more(500)
    await check(cluster, load, tally, 'at the end')
    await cluster.close()
    tally.written += load.written
    tally.words.push(`failed puts: ${JSON.stringify(load.errors)}`)
    tally.strange.push(...lines.filter((line) => /damaged|corrupt/.test(line)))
  }
  return tally.done()
}

/**
 * Kills threads at any moment, even while they start or others are dead. Occasionally kills all eligible
 * nodes at once.
 */
export const terminated = (cycles) =>
  hurt('threads terminated', 8, cycles, async ({ cluster, tally, victims, last }) => {
    while (tally.cycles < last) {
      for (let count = random(10) === 0 ? 8 : 1; count > 0; count--) {
        const node = victims.next()
        if (node === undefined) continue
        cluster.faults.kill(node)
        tally.cycles++
      }
      await sleep(random(20))
    }
  })

/**
 * Makes nodes die one after another, each through a control call to its thread, and expects a log line for
 * each.
 */
async function dying({ cluster, tally, load, victims, lines, last }, order, line) {
  const first = tally.cycles
  for (; tally.cycles < last; tally.cycles++) {
    await load.more(random(400))
    const node = await victims.wait()
    const generation = victims.generation(node)
    // The thread may exit before it can respond.
    await cluster.machine
      .control(node)
      .call((control) => control[order](), 10_000)
      .catch(() => {})
    if (!(await victims.reborn(node, generation))) tally.strange.push(`node ${node} did not restart`)
  }
  const wanted = last - first
  const deaths = cluster.status().nodes.reduce((sum, { generation }) => sum + generation - 1, 0)
  const said = lines.filter((each) => line.test(each)).length
  if (deaths !== wanted || said !== wanted)
    tally.strange.push(`expected ${wanted} deaths, but ${deaths} occurred and ${said} were logged`)
}

export const uncaught = (cycles) =>
  hurt('uncaught errors', 4, cycles, (hands) => dying(hands, 'crash', /ended: .*crashed on purpose/))

export const heap = (cycles) =>
  hurt('a heap that is full', 4, cycles, (hands) => dying(hands, 'exhaust', /ended: .*memory/i))

/**
 * A hung thread makes its node slow, not dead. The supervisor does not restart it, and the other nodes keep
 * working.
 */
export const blocked = (cycles) =>
  hurt('event loops blocked for 0.2 to 3 s', 5, cycles, async ({ cluster, tally, load, lines, last }) => {
    let longest = 0
    for (; tally.cycles < last; tally.cycles++) {
      const node = 1 + random(5)
      const ms = 200 + random(2_800)
      longest = Math.max(longest, ms)
      await cluster.faults.stall(node, ms)
      // With one of five nodes blocked, writes that it does not coordinate continue. The others resume as
      // soon as the node is marked as slow.
      if (!(await load.more(200))) tally.strange.push(`writes stopped while node ${node} was blocked`)
      await sleep(ms / 2)
    }
    await whole(cluster)
    const lives = cluster.status().nodes.map(({ generation }) => generation)
    if (lives.some((life) => life !== 1)) tally.strange.push(`a node restarted; start counts: ${lives}`)
    const isSlow = (line) => /node \d is slow/.test(line)
    if (longest > 2_000 && !lines.some(isSlow)) tally.strange.push('no node was logged as slow')
  })

/**
 * Chooses the nodes to kill. The supervisor gives up on a node that dies more than ten times in a minute, so
 * a node that comes close is spared for a while.
 */
export class Victims {
  constructor(cluster) {
    this.cluster = cluster
    this.deaths = new Map()
  }

  /** A node that is up and may die, or undefined. */
  next(spared) {
    const { nodes } = this.cluster.status()
    const { node, state } = nodes[random(nodes.length)]
    const recent = (this.deaths.get(node) ?? []).filter((when) => when > performance.now() - 61_000)
    if (recent.length >= 8 || state !== 'up' || spared?.has(node)) return undefined
    this.died(node)
    return node
  }

  died(node) {
    this.deaths.set(node, [...(this.deaths.get(node) ?? []), performance.now()])
  }

  /** Waits for a node that may die and is not in `taken`, and adds it to that set. */
  async wait(taken) {
    let node = this.next(taken)
    for (; node === undefined; node = this.next(taken)) await sleep(5)
    taken?.add(node)
    return node
  }

  generation(node) {
    return this.cluster.status().nodes.find((each) => each.node === node).generation
  }

  /** Waits until a later incarnation of the node is up. Returns false on a timeout. */
  async reborn(node, generation) {
    const isUp = (each) => each.node === node && each.generation > generation && each.state === 'up'
    const until = performance.now() + rebornMsMax
    while (performance.now() < until) {
      if (this.cluster.status().nodes.some(isUp)) return true
      await sleep(2)
    }
    return false
  }
}
