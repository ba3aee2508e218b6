// The chaos round `stages`. Under a load with w = 1 and dw = 0, a node's thread exits at a chosen stage of
// its turn, of a write to shared memory, or of its restart. The exits are injected into a copy of the build
// (see stage-plants.mjs), so the product contains no code for them.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { bundleNodes, copyBuild, plant } from '../copy-build.mjs'
import { check, Load } from './load.mjs'
import { births, stages } from './stage-plants.mjs'
import { Victims } from './threads.mjs'
import { commonOptions, folder, random, Tally } from './tools.mjs'

/** Makes the node exit at the stage. Returns false if it did not exit there and restart. */
async function endAt(node, { stage, passes }, { channel, cluster, victims, load }, isBirth) {
  const generation = victims.generation(node)
  const order = { node, stage, passes: random(passes), startCount: generation + 1 }
  // A starting thread gets its order from the environment, since it receives no messages yet.
  if (isBirth) {
    process.env[`RINGSPUN_CHAOS_${node}`] = JSON.stringify(order)
    victims.died(node)
    cluster.faults.kill(node)
    return victims.reborn(node, generation + 1)
  }
  channel.postMessage(order)
  await load.more(1)
  return victims.reborn(node, generation)
}

/** Makes `cycles` deaths at each stage whose name contains `only`. */
export async function staged(cycles, only = '') {
  const all = [...stages, ...births].filter(({ stage }) => stage.includes(only))
  const dist = copyBuild(folder())
  await plant(dist, new URL('./stage-plants.mjs', import.meta.url).href)
  await bundleNodes(dist)
  const { Cluster } = await import(pathToFileURL(join(dist, 'index.js')).href)
  const tally = new Tally(`threads that end at each of ${all.length} stages, w 1, dw 0`)
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    ...commonOptions,
    nodes: 16,
    partitions: 64,
    memory: 16 * 1024 * 1024,
    dir: join(folder(), 'data'),
    log: () => {},
  })
  const load = new Load(cluster.bucket('chaos', { n: 3, w: 1, dw: 0 }), 128)
  const channel = new BroadcastChannel('chaos')
  const hands = { channel, cluster, load, victims: new Victims(cluster) }
  const lanes = 4
  // Lanes must not share a node, because one exit would then count for two stages.
  const taken = new Set()
  // With one death for each stage, the check for losses runs once, at the end.
  for (const group of cycles === 1 ? [all] : all.map((each) => [each])) {
    load.start()
    await load.more(500)
    const queue = group.flatMap((each) => Array.from({ length: cycles }, () => each))
    const lane = async () => {
      for (let each = queue.shift(); each !== undefined; each = queue.shift()) {
        // Batches can be seconds apart, so a single cycle stops at one of the first passes.
        const passes = cycles === 1 ? Math.ceil(each.passes / 5) : each.passes
        const node = await hands.victims.wait(taken)
        if (await endAt(node, { ...each, passes }, hands, births.includes(each))) tally.cycles++
        else tally.strange.push(`${each.stage}: the node did not die here, or did not restart`)
        taken.delete(node)
      }
    }
    await Promise.all(Array.from({ length: lanes }, lane))
    await check(cluster, load, tally, group.length === 1 ? group[0].stage : 'after all stages')
  }
  channel.close()
  await cluster.close()
  tally.written = load.written
  return tally.done()
}
