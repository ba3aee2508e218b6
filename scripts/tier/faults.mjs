// The faults of the tier's checker. Each takes a run (run.mjs), lets the hosts change values while the fault
// lasts, and repairs it. A fault ends within the tier's timeout, ends shortly after it, or outlasts
// the bound.

import { until } from '../servers/program.mjs'

/** Applies a fault to the connections of one host, to all servers or to one primary. */
async function onNetwork(run, apply) {
  const { relays } = run.pick(run.hosts)
  const { primary } = run.pickShard()
  const affected = run.pick([relays, relays, relays.filter(({ server }) => server === primary)])
  for (const relay of affected) apply(relay)
  await run.changeFor(run.pickDuration())
  for (const relay of affected) relay.restore()
}

const hold = (isHeld) => (run) => onNetwork(run, (relay) => Object.assign(relay, { isHeld }))

/** Stops a primary once its replica has all removals. If the replica takes over, the primary's are exempt. */
async function onPrimary(run, stop, meanwhile, resume) {
  const shard = run.pickShard()
  const { primary } = shard
  await run.withoutChanges(async () => {
    await run.redis.replicate(shard)
    await stop(primary)
  })
  await meanwhile(shard)
  const resumedAt = run.history.time
  await resume(primary)
  await run.redis.settle()
  if (shard.primary !== primary) run.history.exempt(shard, resumedAt)
}

const failingOver = (run) => async (shard) => {
  await Promise.all([run.changeFor(2_000), until('the failover', () => shard.replica.isPrimary())])
  await run.changeFor(run.longMs)
}

const signal = (name) => (server) => server.signal(name)
const kill = (server) => server.kill()
const start = (server) => server.start()

export const faults = {
  cut: (run) => onNetwork(run, (relay) => relay.cut()),
  silence: hold(() => true),
  'silent-listeners': hold(({ isListener }) => isListener),
  'silent-commands': hold(({ isListener }) => !isListener),
  pause: (run) => onPrimary(run, signal('SIGSTOP'), () => run.changeFor(1_400), signal('SIGCONT')),
  hang: (run) => onPrimary(run, signal('SIGSTOP'), failingOver(run), signal('SIGCONT')),
  kill: (run) => onPrimary(run, kill, failingOver(run), start),

  async 'planned-failover'(run) {
    const { replica } = run.pickShard()
    await Promise.all([replica.admin.cluster('FAILOVER'), run.changeFor(1_500)])
  },

  async 'restart-empty'(run) {
    const { primary, replica } = run.pickShard()
    await Promise.all([primary.kill(), replica.kill()])
    await run.changeFor(500)
    await Promise.all([primary.start(), replica.start()])
  },

  flush: (run) => run.pickShard().primary.admin.flushall(),
  'evict-log': (run) => run.logShard.primary.admin.del(run.logKey),

  async full(run) {
    const limit = (bytes) =>
      Promise.all(run.redis.shards.map(({ primary }) => primary.admin.config('SET', 'maxmemory', bytes)))
    await limit(1)
    await run.changeFor(2_000)
    await limit(0)
  },

  none: (run) => run.changeFor(2_000),
}
