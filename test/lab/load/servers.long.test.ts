// Tests the verdict and the cleanup on real Redis servers of every kind, each under every kind of fault. The
// runs are slow closed loops that a script ends, so that no result depends on the speed of the machine.

import { setTimeout as pause } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { describe, expect, test } from 'vitest'
import { type LoadReport, runLoad } from '../../../dist/lab/load/index.js'
import { workloads } from '../../../dist/lab/load/workload-source.js'
import { hasRedis, startClusterNodes, startRedis, type TestRedis } from '../../adapters/redis-servers.js'

const keys = 200

async function call({ path }: TestRedis, command: string, ...args: (string | number)[]) {
  const client = new Redis({ path })
  try {
    return await client.call(command, ...args)
  } finally {
    client.disconnect()
  }
}

interface Setup {
  readonly target: string
  readonly nodes: readonly TestRedis[]
}

async function single(...args: string[]): Promise<Setup> {
  const node = await startRedis(...args)
  return { target: `unix://${node.path}`, nodes: [node] }
}

async function shared(...args: string[]): Promise<Setup> {
  const setup = await single(...args)
  const fill = "for i = 1, 5000 do redis.call('SET', 'other:' .. i, string.rep('x', 1000), 'EX', 3600) end"
  await call(setup.nodes[0], 'EVAL', fill, 0)
  return setup
}

async function full(policy: string, freeBytes = 0): Promise<Setup> {
  // Latency histograms are allocated on a command's first use, and would take the free memory.
  const setup = await shared('--maxmemory-policy', policy, '--latency-tracking', 'no')
  const [, used] = /used_memory:(\d+)/.exec(await call(setup.nodes[0], 'INFO', 'memory'))
  await call(setup.nodes[0], 'CONFIG', 'SET', 'maxmemory', Number(used) + freeBytes)
  return setup
}

async function restricted(rules: string): Promise<Setup> {
  const { nodes } = await shared(...`--user app on >secret ${rules}`.split(' '))
  return { target: `unix://app:secret@${nodes[0].path}`, nodes }
}

async function clustered(): Promise<Setup> {
  const nodes = await startClusterNodes('--cluster-node-timeout', '600000')
  return { target: `redis://127.0.0.1:${nodes[1].port}`, nodes }
}

/** `served` waits for further successful reads. `ticks` is the time so far, in tenths of a second. */
type Fault = (node: TestRedis, served: () => Promise<void>, ticks: number) => Promise<unknown>

/** Reads and overwrites the keys, except the last half, so that no loss is overwritten before it is read. */
async function runWith({ target, nodes }: Setup, fault: Fault, more = {}): Promise<[LoadReport, string[]]> {
  const stop = new AbortController()
  const value = Buffer.alloc(1000)
  const early: string[] = []
  let [drawn, reads, ticks] = [0, 0, 0]
  const workload = {
    marks: true,
    initial: (index: number) => ({ key: `key${index}`, value }),
    draw: () => {
      const key = `key${++drawn % (keys / 2)}`
      // A fill of a new key waits for its origin, which keeps the rate low.
      if (drawn % 7 === 0)
        return { type: 'fill', key: `new${drawn}`, value: value.subarray(0, 20), originMs: 100 }
      return { type: drawn % 3 === 0 ? 'put' : 'get', key, value }
    },
    check: () => void reads++,
  }
  const served = async () => {
    for (const before = reads; reads < before + 20 && !stop.signal.aborted; ticks++) await pause(100)
  }
  const options = { target, workload, keys, inFlight: 2, seconds: 600, warmUpSeconds: 0, signal: stop.signal }
  const run = runLoad({
    ...options,
    allowEvictions: true,
    ...more,
    onWarning: (warning) => early.push(warning),
  })
  const script = served().then(() => fault(nodes[0], served, ticks))
  const [report] = await Promise.all([run, script].map((each) => each.finally(() => stop.abort())))
  return [report, early]
}

const faults: Record<string, Fault> = {
  healthy: (_, served) => served(),
  flushed: (node, served) => call(node, 'FLUSHALL').then(served),
  restarted: async (node, served) => {
    await node.kill()
    await node.restart()
    // A restarted node of a cluster refuses requests at first.
    while (/state:fail/.test(await call(node, 'CLUSTER', 'INFO').catch(String))) await pause(100)
    await served()
  },
  frozen: async (node, _, ticks) => {
    node.signal('SIGSTOP')
    // Like the generator, this loop does not count the time in which the process is not running.
    for (let left = 30 + ticks; left > 0; left--) await pause(100)
    node.signal('SIGCONT')
  },
}

/** The name, the setup, and the verdicts that a loss may get. */
const servers: [string, () => Promise<Setup>, RegExp][] = [
  ['empty', single, /failed/],
  ['shared', shared, /failed/],
  ['nearly full under noeviction', () => full('noeviction', 2 ** 20), /failed/],
  ['full under volatile-lru', () => full('volatile-lru'), /failed/],
  ['full under volatile-ttl', () => full('volatile-ttl'), /failed/],
  ['full under allkeys-lru', () => full('allkeys-lru'), /failed|not-verified/],
  ['full under allkeys-lfu', () => full('allkeys-lfu'), /failed|not-verified/],
  ['full under allkeys-random', () => full('allkeys-random'), /failed|not-verified/],
  ['restricted to GET, SET and DEL', () => restricted('~* +get +set +del'), /failed|not-verified/],
  ['clustered', clustered, /failed/],
]

describe.runIf(hasRedis).concurrent('the load generator', () => {
  const cells = Object.keys(faults).flatMap((fault) => servers.map((server) => [fault, ...server] as const))

  test.each(cells)('judges a %s server that is %s, and leaves no key', async (fault, name, start, ofLoss) => {
    const setup = await start()
    const [report, early] = await runWith(setup, faults[fault])
    const { verdict, problems, warnings, check } = report
    const isRestricted = name.startsWith('restricted')
    if (fault === 'healthy') {
      expect([verdict, problems]).toEqual(['passed', []])
      expect(/evicted \d+ keys/.test(warnings.join().replaceAll(',', ''))).toBe(name.startsWith('full'))
    } else if (fault === 'frozen') {
      expect([verdict, problems[0]]).toEqual(['failed', expect.stringMatching(/^outages/)])
    } else {
      expect(verdict).toMatch(ofLoss)
      expect(check.lost + check.unverifiable).toBeGreaterThanOrEqual(keys / 8)
      if (isRestricted) expect(check.lost).toBe(0)
    }
    expect(/may evict/.test(early.join())).toBe(name.startsWith('full'))
    expect(report.servers).toMatchObject(
      setup.nodes.map(() => ({ product: 'redis', deniedCommands: isRestricted ? ['INFO', 'SCAN'] : [] })),
    )
    for (const node of setup.nodes) {
      expect(await call(node, 'KEYS', 'load:*')).toEqual([])
      await node.kill()
    }
  })

  test('does not excuse a silent loss with the evictions that made room for the keys', async () => {
    const drop = "for _, key in ipairs(redis.call('KEYS', 'load:*')) do redis.call('DEL', key) end"
    const setup = await full('allkeys-lru')
    const [report] = await runWith(setup, (node) => call(node, 'EVAL', drop, 0), { keys: 2000 })
    expect(report.check.lost).toBeGreaterThan(0)
  })

  test('cleans up the other primaries when one is down', async () => {
    const setup = await clustered()
    const [report] = await runWith(setup, (node) => node.kill())
    expect(report.problems.at(-1)).toMatch(/may be left/)
    expect(await call(setup.nodes[1], 'DBSIZE')).toBe(0)
  })

  test('leaves no key on a server that has too little memory for the initial keys', async () => {
    const { target, nodes } = await full('noeviction', 2 ** 19)
    await expect(runLoad({ target, workload: workloads['ycsb-a'] })).rejects.toThrow(/initial keys.*OOM/)
    expect(await call(nodes[0], 'DBSIZE')).toBe(5000)
  })

  test('keeps, reuses and deletes its keys under the only prefix that the user may write', async () => {
    const { target, nodes } = await restricted('~other:* +@all')
    const options = { target, workload: workloads['ycsb-c'], keys, requests: 100 }
    await expect(runLoad(options)).rejects.toThrow(/does not allow deleting.*--prefix/)
    for (const prefix of ['other:', 'other:[*]']) {
      await runLoad({ ...options, prefix, keep: true })
      const reused = await runLoad({ ...options, prefix, reuse: true, connections: 3, pipeline: 2 })
      expect(reused).toMatchObject({
        verdict: 'passed',
        inFlight: 6,
        check: { writes: 0, keys },
        payloads: { get: { hits: 100, bytesRead: 100_000 } },
      })
      const early: string[] = []
      const onWarning = (warning) => early.push(warning)
      const scans = await runLoad({ ...options, prefix, keys: 10, workload: workloads['ycsb-e'], onWarning })
      expect(early.join()).toMatch(/deleted [\d,]+ keys of an earlier run/)
      expect(scans.warnings.join()).toMatch(/scans read 0\.\d records/)
      expect(await call(nodes[0], 'DBSIZE')).toBe(5000)
    }
  })
})
