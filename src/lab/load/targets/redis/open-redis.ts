// A Redis protocol server as a target. Events also work on a ringspun server, provided that it allows faults.

import { RingspunError } from '../../../../base/errors.js'
import { nameOf, parseRedisUrl } from '../../../../server/redis-client/address.js'
import type { Pipe } from '../../../../server/redis-client/pipe.js'
import { openRouter, type Router } from '../../../../server/redis-client/router.js'
import { type Action, checkEvents, type LoadEvent } from '../../events.js'
import { CounterSum, newPrefix, type Observations, type Target } from '../connection.js'
import { lastChangeDone } from '../in-process.js'
import { connectToRedis, isRingspun } from './redis.js'

export async function openRedis(url: string): Promise<Target> {
  const server = parseRedisUrl(url)
  const prefix = newPrefix()
  const router = await openRouter({ ...server, connections: 1 })
  const [pipe] = (await router.primaries()) as [Pipe]
  const observe = await observerOf(router, await isRingspun(pipe))
  return {
    name: nameOf(server),
    address: { type: 'redis', server, prefix },
    cluster: undefined,
    isTemporary: false,
    prefix,
    connect: (bucket) => connectToRedis(server, prefix, bucket),
    observe,
    checkEvents: (events) => check(pipe, events),
    act: async (action) => {
      for (const words of commandsOf(action)) {
        if (words[0] === 'RS.PLAN') await lastChangeDone(() => isChanging(pipe))
        await pipe.send(words)
      }
    },
    close: async () => router.close(),
  }
}

/** Returns the numeric fields of a section of INFO, or none if the server does not provide them. */
async function readInfo(pipe: Pipe, section: string): Promise<ReadonlyMap<string, number>> {
  const text = String(await pipe.send(['INFO', section]).catch(() => ''))
  return new Map(
    [...text.matchAll(/^(\w+):(\d+)/gm)].map(([, name, value]) => [name as string, Number(value)]),
  )
}

async function observerOf(router: Router, hasNodes: boolean): Promise<() => Promise<Observations>> {
  const evictions = new CounterSum<Pipe>()
  let wasDegraded = false
  const poll = async (pipe: Pipe) => {
    const info = await readInfo(pipe, hasNodes ? 'ringspun' : 'stats')
    // The replicas of a ringspun key are evicted independently, so each one counts.
    const evicted = info.get(hasNodes ? 'evictions' : 'evicted_keys')
    if (evicted !== undefined) evictions.update(pipe, evicted)
    wasDegraded ||= info.get('nodes_up') !== info.get('nodes') || (info.get('hints') ?? 0) > 0
  }
  const observe = async () => {
    await Promise.all((await router.primaries().catch(() => [])).map(poll))
    return { evictions: evictions.sum, wasDegraded }
  }
  await observe()
  evictions.sum = 0
  return observe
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
