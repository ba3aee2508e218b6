// A short simulation in which nothing fails, but nodes, links and disks keep stalling while clients contend
// for a few keys. Besides the simulator's own checks, no request may fail. The only exception is a decided
// write whose outcome is hidden by a concurrent request to its key, or that is hurried after a second.

const spanMs = 3_000
const timeoutMs = 120_000
const outcomeWaitMs = 1_000
const stalls = ['pause', 'pause', 'pause', 'clog', 'clog', 'stalled-disk']
/** The gateway's notes about writes whose decider was replaced. */
const paths = /former decider \d+:? (won|lost|hidden|never started)$/

/** Returns the function that runs one seed. `load` imports a module of the build, which may be patched. */
export async function stallRunner(load) {
  const { planOf } = await load('lab/sim/plan.js')
  const { runPlan } = await load('lab/sim/run.js')
  const { nothingSeen } = await load('lab/sim/sessions.js')
  const { seededRandom, randomBelow } = await load('base/random.js')
  return (seed, { counts = {}, endsAt } = {}) => {
    const random = seededRandom(seed, 12)
    const below = (limit) => randomBelow(random, limit)
    const nodes = seed % 3 === 0 ? 5 : 3
    const base = planOf(seed, { style: 'exact', kinds: [], nodes, copies: 3, seconds: 6, triggers: false })
    const plan = stallPlan(base, below)
    const count = (name) => {
      counts[name] = (counts[name] ?? 0) + 1
    }
    const extend = (sessions, checks, nemesis) => {
      sessions.world.client.hurries = seed % 2 === 1
      sessions.world.observers.push(
        failureChecker(sessions.world, checks, count),
        deciderStalls(sessions, nemesis, below),
      )
      sessions.world.note = (line) => paths.test(line) && count(paths.exec(line)[1])
      addClaims(sessions, checks, plan, nothingSeen)
    }
    return runPlan(plan, { extend, endsAt })
  }
}

function stallPlan(base, below) {
  const { nodes } = base
  const workloads = [
    { count: 36, style: 'exact', keyOf: (at) => `l.exact${at % 3}` },
    { count: 12, style: 'exact', keyOf: (at) => `l.exact${10 + 2 * at}` },
    { count: 36, style: 'counting', keyOf: () => '' },
    { count: 8, style: 'latest', keyOf: (at) => `l.latest${at % 2}` },
    { count: 8, style: 'register', keyOf: (at) => `s.register${at % 2}` },
  ]
  const operations = workloads
    .flatMap(({ count, style, keyOf }) =>
      Array.from({ length: count }, (_, at) => ({ style, key: keyOf(at) })),
    )
    .map(({ style, key }, index) => ({
      ...{ index, seed: index, style, key, at: below(spanMs), client: below(4), timeoutMs },
      ...{
        w: 2,
        r: 2,
        dw: style === 'exact' ? 2 : 1,
        level: 'disk',
        isStrict: style === 'exact' || below(3) === 0,
      },
      via: below(3) === 0 ? 1 + below(nodes) : 0,
    }))
  const faults = Array.from({ length: below(2 * nodes) }, (_, index) => ({
    ...{ index, at: below(spanMs), kind: stalls[below(stalls.length)], ms: 400 + below(1_600), amount: 0 },
    ...{ node: 1 + below(nodes), other: below(nodes + 1) },
    ...(below(2) === 0 && { on: 'version-sent' }),
  }))
  const exact = { ...base.exact, w: 2, level: 'disk', interruptions: below(4) * 0.01 }
  const quiet = { rare: 0, reapAfterMs: 0, gossipEveryMs: 0, paddingBytes: 0 }
  return { ...base, ...quiet, partitions: 4, triggers: true, exact, faults, operations }
}

/**
 * Lets one or three clients create each of some keys outside the exact bucket. Without fallbacks, all quorums
 * overlap, so at most one of them may succeed.
 */
function addClaims(sessions, checks, { operations, nodes }, seen) {
  for (const [index, operation] of operations.slice(-10).entries()) {
    const key = `${index % 2 === 0 ? 'l' : 's'}.claim${index}`
    let winners = 0
    const done = ({ fate }) => {
      if (fate === 'ok' && ++winners > 1 && nodes === 3) checks.fail('two have won', key)
    }
    const claim = () => sessions.write(operation, key, { condition: 'absent', seen, done })
    for (const delay of index < 4 ? [0] : [0, 350, 700]) sessions.world.schedule(operation.at + delay, claim)
  }
}

/** Stalls some deciders before their copies leave, so that a successor can miss their last write. */
function deciderStalls({ world }, { counts }, below) {
  const stall = (node, ms) => {
    // Some checks apply only until the first fault.
    counts.set('pause', (counts.get('pause') ?? 0) + 1)
    for (const other of world.nodes.keys()) world.network.clog(node, other, ms)
    world.schedule(0.01, () => world.pause(node, ms))
  }
  return {
    arrived({ to, message }) {
      if (message.priorRead?.travelEnd > 0 && world.now() < spanMs && below(25) === 0)
        world.schedule(0, () => stall(to.node, 600 + below(1_000)))
    },
  }
}

function failureChecker(world, checks, count) {
  const open = new Map()
  return {
    sent({ from, request, message: { key, exact, change, condition = 'none' } }) {
      if (from.kind !== 'client' || key === undefined) return
      const rivals = [...open.values()].filter((other) => other.key === key)
      for (const rival of rivals) rival.isContended = true
      const mayBeHidden = exact || change === 'operation' || condition !== 'none'
      open.set(request, { key, isContended: rivals.length > 0, mayBeHidden, sentAt: world.now() })
    },
    arrived({ to, request, message: { code } }) {
      if (to.kind !== 'client' || !open.has(request)) return
      const { key, isContended, mayBeHidden, sentAt } = open.get(request)
      open.delete(request)
      count(isContended ? 'contended' : 'uncontended')
      if (code === undefined || code === 'condition-failed') return
      const isLate = world.client.hurries && world.now() - sentAt >= outcomeWaitMs
      if (code === 'coordinator-lost' && mayBeHidden && (isContended || isLate)) count('indeterminate')
      else checks.fail('an invariant is broken', `${key} failed with ${code}, although no node has failed`)
    },
  }
}
