// Helpers that move the request numbers of simulated actors close to their wraparound.

import type { World } from '../../../dist/lab/sim/world.js'

interface Numbered {
  lastRequest: number
}

function numbered(world: World): Numbered[] {
  const all: Numbered[] = [world.dispatcher.gateway]
  for (const { dispatcher: host } of world.nodes.values()) {
    if (host === undefined) continue
    const { gateway, hintedHandoff, antiEntropy, reaper } = host['actors']
    for (const actor of [gateway, hintedHandoff, antiEntropy, reaper, ...host['vnodes']['states']]) {
      if (actor !== undefined) all.push(actor)
    }
  }
  return all
}

/** Leaves each actor `left` request numbers before the wraparound. */
export function wrapSoon(world: World, left: number): void {
  for (const actor of numbered(world)) actor.lastRequest = 0xffff_ffff - left
}

/** True when some actors have wrapped around, and none has exceeded the limit. */
export function firstAfterWrap(world: World): boolean {
  const last = numbered(world).map(({ lastRequest }) => lastRequest)
  return last.some((each) => each > 0 && each < 0x8000_0000) && last.every((each) => each <= 0xffff_ffff)
}
