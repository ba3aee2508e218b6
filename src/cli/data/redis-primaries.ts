// Finds the servers that hold the keys of a Redis: the server itself, or all primaries of its cluster.
//
// Invariant: one node of a cluster is never mistaken for a standalone server.

import { RingspunError } from '../../base/errors.js'
import { memberAddress, nameOf, type RedisAddress } from '../../redis-client/address.js'
import type { Pipe } from '../../redis-client/pipe.js'
import { type Reply, ReplyError } from '../../redis-client/reply-reader.js'

export interface Topology {
  readonly primaries: readonly RedisAddress[]
  /** The number of hash slots that no primary serves. */
  readonly unassignedSlots: number
  /** The owner of every slot range. It changes with a failover or a resharding. */
  readonly owners: string
}

const slotCount = 16_384

/** Resolves with undefined if the server does not know the command, or the user may not run it. */
export async function sendIfAllowed(
  pipe: Pipe,
  words: readonly (string | Buffer)[],
): Promise<Reply | undefined> {
  try {
    return await pipe.send(words)
  } catch (error) {
    if (error instanceof ReplyError && ['ERR', 'NOPERM', 'NOPROTO'].includes(error.code)) return undefined
    throw error
  }
}

/** Resolves with undefined for a server that is not part of a cluster. */
export async function topologyOf(pipe: Pipe, seed: RedisAddress): Promise<Topology | undefined> {
  const slots = await sendIfAllowed(pipe, ['CLUSTER', 'SLOTS'])
  if (!Array.isArray(slots)) {
    // Access control lists cannot forbid HELLO.
    const hello = await sendIfAllowed(pipe, ['HELLO', '2'])
    const fields = Array.isArray(hello) ? hello.map(String) : []
    if (fields[fields.indexOf('mode') + 1] !== 'cluster') return undefined
    const reason = `${nameOf(seed)} is a node of a Redis Cluster: allow this user to run CLUSTER SLOTS, so that all primaries can be found`
    throw new RingspunError('server-unreachable', reason)
  }
  const primaries = new Map<string, RedisAddress>()
  const owners: string[] = []
  let assigned = 0
  for (const [first, last, [host, port]] of slots as [number, number, [Buffer | null, number]][]) {
    // An empty host stands for the host that was asked.
    const address = memberAddress(seed, String(host ?? '') || seed.host, port)
    primaries.set(nameOf(address), address)
    owners.push(`${first}-${last} ${nameOf(address)}`)
    assigned += last - first + 1
  }
  return {
    primaries: [...primaries.values()],
    unassignedSlots: slotCount - assigned,
    owners: owners.sort().join(),
  }
}

/** True while this node is handing a slot to another node, or receiving one. */
export async function isMigrating(pipe: Pipe): Promise<boolean> {
  return /\[\d+-[<>]-/.test(String(await sendIfAllowed(pipe, ['CLUSTER', 'NODES'])))
}
