// A Redis protocol server as a target. Events also work on a ringspun server, provided that it allows faults.

import { RingspunError } from '../../../../base/errors.js'
import { nameOf, parseRedisUrl } from '../../../../server/redis-client/address.js'
import { Pipe } from '../../../../server/redis-client/pipe.js'
import { type Action, checkEvents, type LoadEvent } from '../../events.js'
import { newPrefix, type Target } from '../connection.js'
import { lastChangeDone } from '../in-process.js'
import { connectToRedis, isRingspun } from './redis.js'

export async function openRedis(url: string): Promise<Target> {
  const server = parseRedisUrl(url)
  const prefix = newPrefix()
  const pipe = await Pipe.open(server)
  const evictedBefore = await evictedKeys(pipe)
  return {
    name: nameOf(server),
    address: { type: 'redis', server, prefix },
    cluster: undefined,
    isTemporary: false,
    prefix,
    connect: (bucket) => connectToRedis(server, prefix, bucket),
    // The counter is reset when the server restarts.
    evictions: async () => Math.max(0, (await evictedKeys(pipe)) - evictedBefore),
    checkEvents: (events) => check(pipe, events),
    act: async (action) => {
      for (const words of commandsOf(action)) {
        if (words[0] === 'RS.PLAN') await lastChangeDone(() => isChanging(pipe))
        await pipe.send(words)
      }
    },
    close: async () => pipe.close(),
  }
}

async function evictedKeys(pipe: Pipe): Promise<number> {
  const text = String(await pipe.send(['INFO', 'stats']).catch(() => ''))
  return Number(/^evicted_keys:(\d+)/m.exec(text)?.[1] ?? 0)
}

async function isChanging(pipe: Pipe): Promise<boolean> {
  const report = JSON.parse(String(await pipe.send(['RS.TRANSFERS']))) as { isChanging: boolean }
  return report.isChanging
}

async function check(pipe: Pipe, events: readonly LoadEvent[]): Promise<void> {
  if (events.length === 0) return
  if (!(await isRingspun(pipe))) {
    const reason = 'events need a ringspun cluster: this server has no nodes'
    throw new RingspunError('option-invalid', reason, { option: 'events' })
  }
  const ring = JSON.parse(String(await pipe.send(['RS.RING']))) as { nodes: { node: number }[] }
  checkEvents(
    events,
    ring.nodes.map(({ node }) => node),
  )
}

function commandsOf(action: Action): string[][] {
  switch (action.type) {
    case 'kill':
    case 'wipe':
    case 'isolate':
      return [['RS.FAULT', action.type.toUpperCase(), String(action.node)]]
    case 'stall':
      return [['RS.FAULT', 'STALL', String(action.node), String(Math.round(action.ms))]]
    case 'heal':
      return [['RS.FAULT', 'HEAL']]
    case 'join':
      return Array.from({ length: action.nodes }, () => [['RS.PLAN', 'JOIN'], ['RS.COMMIT']]).flat()
    case 'leave':
      return [['RS.PLAN', 'LEAVE', String(action.node)], ['RS.COMMIT']]
  }
}
