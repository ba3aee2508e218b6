// The Redis commands that this server refuses, each with the reason and an alternative. Some would change
// several keys atomically, and others need data types that this store does not have.
//
// Invariant: a refused command has no effect, whatever its arguments.

import { error } from '../resp/reply.js'
import type { Command } from './command.js'
import { notSupported } from './errors.js'

const groups: readonly (readonly [reason: string, names: string])[] = [
  [
    'changes bits within a value, which this server does not do. Use a counter (INCR), a hash or a set, or read the value, change it and SET it',
    'setbit bitfield bitop pfadd pfmerge',
  ],
  [
    'needs an atomic change of several keys, which this server does not support. MSET and MULTI write keys one by one',
    'msetnx rename renamenx copy sort sort_ro lcs',
  ],
  [
    'needs an atomic change of two databases, which this server does not support. SELECT the other database and SET the keys there',
    'move swapdb',
  ],
  [
    'works on a list. Concurrent changes of a list have no order that all replicas agree on. Store the list as one value',
    'lpush rpush lpushx rpushx lpop rpop lrange llen lindex linsert lrem lset ltrim lpos lmove rpoplpush lmpop blpop brpop blmove brpoplpush blmpop',
  ],
  [
    'writes several sets at once, which this server does not do. Read them with SUNION, SINTER or SDIFF, and SADD the result',
    'smove sinterstore sunionstore sdiffstore',
  ],
  [
    'works on a sorted set, which this server does not have. Read keys in order with RS.RANGE, or keep scores in a hash (HINCRBY) and sort them in the client',
    'zadd zrem zscore zmscore zincrby zcard zcount zlexcount zrange zrangestore zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex zrevrange zrank zrevrank zpopmin zpopmax bzpopmin bzpopmax zmpop bzmpop zremrangebyrank zremrangebyscore zremrangebylex zunion zunionstore zinter zinterstore zintercard zdiff zdiffstore zrandmember zscan geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore',
  ],
  [
    'works on a stream, whose entries need the same order on all replicas. Use a dedicated queue instead',
    'xadd xack xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim',
  ],
  [
    'reads bits within a value, which this server does not do. GET the value and read it in the client',
    'getbit bitcount bitpos bitfield_ro pfcount',
  ],
  [
    'needs the shards of a Redis Cluster, which this server does not have. Use SUBSCRIBE and PUBLISH',
    'ssubscribe sunsubscribe spublish',
  ],
  [
    'needs a scripting engine, which this server does not have',
    'eval eval_ro evalsha evalsha_ro fcall fcall_ro module',
  ],
  ['needs a random sample of all keys, which this server does not have. Use SCAN', 'randomkey'],
  [
    'is for replication between servers, and here all replicas are in one process. Use RS.PUT with W and DW to wait for replicas',
    'wait replicaof slaveof psync sync replconf failover role cluster readonly readwrite asking',
  ],
  [
    'inspects or administers a Redis server. Use INFO and RS.STATUS',
    'dump restore migrate save bgsave bgrewriteaof lastsave shutdown debug monitor acl latency slowlog lolwut',
  ],
]

function refusals(reason: string, names: string): Command[] {
  return names.split(' ').map((name): Command => {
    const reply = error(notSupported(name, reason))
    return { name, arity: -1, flags: ['refused'], order: 'free', run: () => reply }
  })
}

export const refusedCommands: readonly Command[] = groups.flatMap(([reason, names]) =>
  refusals(reason, names),
)
