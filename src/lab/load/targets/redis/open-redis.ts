// A Redis protocol server as a target. Events also work on a ringspun server, provided that it allows faults.

import type { ClusterStatus } from '../../../../client/api/reports.js'
import { nameOf, parseRedisUrl } from '../../../../redis-client/address.js'
import type { Pipe } from '../../../../redis-client/pipe.js'
import { openRouter } from '../../../../redis-client/router.js'
import { checkEvents, type LoadEvent, type NodeAction } from '../../events.js'
import { optionError } from '../../option-error.js'
import type { RedisTargetAddress, Target, TargetSettings } from '../connection.js'
import { lastChangeDone } from '../in-process.js'
import { RedisObserver } from './observer.js'
import { connectToRedis } from './redis.js'

export async function openRedis(
  url: string,
  { prefix, connections = 1, pipeline }: TargetSettings,
): Promise<Target> {
  const server = { ...parseRedisUrl(url), connections, pipeline }
  const router = await openRouter({ ...server, connections: 1 })
  const [pipe] = (await router.primaries()) as [Pipe]
  const observer = new RedisObserver(router, prefix)
  const { servers = [] } = await observer.observe()
  const isRingspun = servers[0]?.product === 'ringspun'
  const canScan = servers.every(({ deniedCommands }) => !deniedCommands.includes('SCAN'))
  const address: RedisTargetAddress = { type: 'redis', server, prefix, isRingspun, canScan }
  return {
    name: nameOf(server),
    description: `the server at ${nameOf(server)}`,
    address,
    cluster: undefined,
    isTemporary: false,
    prefix,
    connect: (bucket) => connectToRedis(address, bucket),
    observe: () => observer.observe(),
    checkEvents: (events) => check(pipe, isRingspun, events),
    act: async (action) => {
      for (const words of commandsOf(action as NodeAction)) {
        if (words[0] === 'RS.PLAN') await lastChangeDone(() => isChanging(pipe))
        await pipe.send(words)
      }
    },
    nodes: async () => (JSON.parse(String(await pipe.send(['RS.STATUS']))) as ClusterStatus).nodes,
    isChanging: () => isChanging(pipe),
    close: async () => router.close(),
  }
}

async function isChanging(pipe: Pipe): Promise<boolean> {
  const report = JSON.parse(String(await pipe.send(['RS.TRANSFERS']))) as { isChanging: boolean }
  return report.isChanging
}

async function check(pipe: Pipe, isRingspun: boolean, events: readonly LoadEvent[]): Promise<void> {
  if (events.length === 0) return
  if (!isRingspun) {
    throw optionError('events', 'events need a ringspun cluster: this server has no nodes')
  }
  const ring = JSON.parse(String(await pipe.send(['RS.RING']))) as { nodes: { node: number }[] }
  checkEvents(
    events,
    ring.nodes.map(({ node }) => node),
  )
  for (const { text, action } of events) {
    // The server checks its permissions first, and then rejects the unknown subcommand without any effect.
    const [[command]] = commandsOf(action as NodeAction) as [[string]]
    // Only a real stall shows whether its nodes have threads that can be stalled.
    const probe = action.type === 'stall' ? ['STALL', String(ring.nodes[0]?.node), '1'] : ['CHECK']
    const reply = await pipe.send([command, ...probe]).then(String, (error: Error) => error.message)
    if (action.type === 'stall' ? reply === 'OK' : !/is refused|NOPERM/.test(reply)) continue
    throw optionError('events', `the server does not allow the event ${JSON.stringify(text)}: ${reply}`)
  }
}

function commandsOf(action: NodeAction): string[][] {
  switch (action.type) {
    case 'kill':
      return [['RS.FAULT', 'KILL', String(action.node), ...(action.ms ? [String(action.ms)] : [])]]
    case 'wipe':
    case 'isolate':
      return [['RS.FAULT', action.type.toUpperCase(), String(action.node)]]
    case 'stall':
      return [['RS.FAULT', 'STALL', String(action.node), String(action.ms)]]
    case 'heal':
      return [['RS.FAULT', 'HEAL']]
    case 'join':
      return Array.from({ length: action.nodes }, () => [['RS.PLAN', 'JOIN'], ['RS.COMMIT']]).flat()
    case 'leave':
      return [['RS.PLAN', 'LEAVE', String(action.node)], ['RS.COMMIT']]
  }
}
