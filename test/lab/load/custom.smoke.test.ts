// Runs workloads of the user's own functions through the whole generator, in the calling thread.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { render } from '../../../dist/cli/lab/load-report.js'
import { runLoad } from '../../../dist/lab/load/index.js'
import { ringspun } from '../../cli/helpers.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

const nothing = async () => {}

function bank(transfer) {
  return {
    open: ({ cluster }) => cluster.bucket('accounts'),
    setup: (_, accounts) =>
      accounts.putMany([
        ['a', 100],
        ['b', 100],
      ]),
    operations: { transfer },
    checks: {
      async 'the total is unchanged'(_, accounts) {
        const [a, b] = await accounts.getMany(['a', 'b'])
        assert.equal(a.value + b.value, 200)
      },
    },
  }
}

test('a bank passes with transactions, and fails without them', async () => {
  const target = await openCluster({ conflicts: undefined, threads: 0, nodes: 1 })
  const atomic = bank(({ cluster }, accounts) =>
    cluster.update(
      [
        [accounts, 'a'],
        [accounts, 'b'],
      ],
      ([a, b]) => [a - 1, b + 1],
    ),
  )
  const passed = await runLoad({ target, workload: atomic, requests: 20 })
  expect(passed).toMatchObject({ verdict: 'passed', calls: { transfer: { acknowledged: 20 } } })
  expect(render([passed])).toContain('PASSED: the total is unchanged')

  const racy = bank(async (_, accounts) => {
    await accounts.put('a', (await accounts.get('a')).value - 1)
    await accounts.update('b', (b) => b + 1)
  })
  expect(await runLoad({ target, workload: racy, requests: 20 })).toMatchObject({
    verdict: 'failed',
    problems: [expect.stringMatching(/^the check "the total is unchanged" does not hold: .* !== 200$/)],
  })
})

test('each operation has its own row and SLA, and a check learns how its calls ended', async () => {
  const errors = [
    Object.assign(new Error('no'), { code: 'busy', outcome: 'refused' }),
    new TypeError('fetch failed', { cause: { code: 'ECONNRESET' } }),
    null,
  ]
  const seen = {}
  const operations = {
    fill: { weight: 3, run: nothing },
    placeOrder: () => {
      if (errors.length > 0) throw errors.pop()
    },
    never: { weight: 0, run: nothing },
  }
  const checks = { counted: ({ calls }) => void Object.assign(seen, calls) }
  const sla = ['placeOrder:p50=1000s', 'placeOrder:max=1000s']
  const report = await runLoad({ workload: { operations, checks }, requests: 4000, sla })
  const { fill, placeOrder } = report.latencies
  expect(fill.count / 4000).toBeCloseTo(0.75, 1)
  expect(seen).toEqual({
    fill: { acknowledged: fill.count, refused: 0, indeterminate: 0 },
    placeOrder: { acknowledged: placeOrder.count, refused: 1, indeterminate: 2 },
    never: { acknowledged: 0, refused: 0, indeterminate: 0 },
  })
  expect(render([report])).toContain('the check "counted" holds')
  expect(report.errors).toEqual({ busy: 1, ECONNRESET: 1, Error: 1 })
  expect(report.sla.map(({ holds }) => holds)).toEqual([true, false])
  expect(report).toMatchObject({ operations: 4000, outcomes: undefined, originLoads: undefined })
})

test.each([
  [{}, {}, 'not-verified', []],
  [{ checks: { a: () => true, b: nothing } }, {}, 'passed', []],
  [{ checks: { a: () => false } }, { verify: false }, 'not-verified', ['verification was turned off']],
  [{ checks: { a: () => false, b: () => 'bad' } }, {}, 'failed', [/"a" .* false$/, /"b" .* "bad"$/]],
])('the workload %o with %j is %s', async (more, options, verdict, problems) => {
  const report = await runLoad({ workload: { operations: { nothing }, ...more }, requests: 1, ...options })
  expect(report).toMatchObject({ verdict, problems: problems.map((each) => expect.stringMatching(each)) })
})

test.each(['open', 'setup', 'check'])('the signal ends the wait for a hanging %s', async (hook) => {
  const stop = new AbortController()
  const hang = () => new Promise(() => setImmediate(() => stop.abort()))
  const { check, ...hooks } = { check: nothing, [hook]: hang }
  const workload = { ...hooks, operations: { nothing }, checks: { a: check, b: nothing } }
  const report = await runLoad({ workload, requests: 1, signal: stop.signal })
  expect(report).toMatchObject({ verdict: 'not-verified', invariants: Array(2).fill({ isUndecided: true }) })
  expect(render([report]).join('\n')).toContain('before the check "a" had a result')
  expect(render([report])).not.toContain('the check "a" holds')
})

test('a run that is stopped during its operations still runs its checks', async () => {
  const stop = new AbortController()
  const fails = () => new Promise((resolve) => setImmediate(resolve, false))
  const workload = { operations: { stop: () => stop.abort() }, checks: { fails } }
  expect((await runLoad({ workload, requests: 10, signal: stop.signal })).verdict).toBe('failed')
})

test.each(['--threads', '--processes'])('with --json and %s, a workload logs to standard error', (flag) => {
  const file = join(temporary(), 'logs.mjs')
  const source = `console.log('loaded')
    export const workload = { open: () => console.log('opened'), operations: { idle() {} } }`
  writeFileSync(file, source)
  const { stdout, stderr } = ringspun('load', '--workload', file, flag, '1', '--requests', '1', '--json')
  expect(JSON.parse(stdout).reports).toHaveLength(1)
  expect(stderr).toMatch(/loaded.*opened/s)
})

test('a search that found no rate does not say that its service level is met', async () => {
  const report = await runLoad({ workload: { operations: { nothing } }, requests: 100, sla: ['p50=1000s'] })
  const textWith = (rate) => render([{ ...report, search: { rate, trials: [] } }]).join('\n')
  expect(textWith(100)).toContain('is met')
  expect(textWith(undefined)).not.toContain('is met')
})

test('one failed assertion in an operation fails the run', async () => {
  let calls = 0
  const workload = { operations: { audit: () => assert.ok(++calls !== 5, 'the books differ') } }
  const { problems } = await runLoad({ workload, requests: 100 })
  expect(problems).toEqual(['1 results were wrong: audit: the books differ'])
})

test('the seed determines the random numbers of each call, in whatever order the calls continue', async () => {
  const numbersWith = async (seed: number, inFlight: number) => {
    const numbers: number[][] = []
    const run = async ({ random }) => {
      const own = [random()]
      numbers.push(own)
      await nothing()
      own.push(random())
    }
    await runLoad({ workload: { operations: { run } }, requests: 50, seed, inFlight })
    return numbers
  }
  const first = await numbersWith(1, 1)
  expect(new Set(first.flat()).size).toBe(100)
  expect(await numbersWith(1, 16)).toEqual(first)
  expect(await numbersWith(2, 1)).not.toEqual(first)
})

test.each([
  [{ operations: {} }, 'at least one operation'],
  [{ operations: [nothing] }, 'operations must be an object'],
  [{ operations: { a: { weight: -1, run: nothing } } }, 'the weight of the operation "a" must be a number'],
  [{ operations: { a: { weight: 1 } } }, 'the operation "a" must be a function'],
  [{ operations: { a: { wieght: 1, run: nothing } } }, 'did you mean weight?'],
  [{ operations: { 'a b': nothing } }, 'needs a name of up to 64 letters'],
  [{ operations: { all: nothing } }, 'needs another name'],
  [{ operations: { toString: nothing } }, 'needs another name'],
  [{ operations: { a: nothing, A: nothing } }, 'needs another name'],
  [{ operations: { nothing }, check: nothing }, 'did you mean checks?'],
  [{ operations: { nothing }, checks: { a: 1 } }, 'the check "a" must be a function'],
  [{ operations: { a: ({ cluster }) => cluster } }, 'pass a target such as --target cluster:'],
  [{ operations: { nothing }, setup: () => JSON.parse('{') }, /the workload failed: .*custom\.smoke/],
  ['ycsb-a', 'unless the workload is a custom one'],
])('the workload %o without a target is refused', (workload, reason) =>
  expect(runLoad({ workload, requests: 1 })).rejects.toThrow(reason),
)

test.each([
  [
    { workload: { setup: () => assert.fail(), operations: { visit: nothing } } },
    'vist',
    'did you mean visit?',
  ],
  [{ workload: { draw: () => assert.fail() } }, 'got', 'did you mean get?'],
  [{ commands: ['HGET __key__ a'] }, 'delete', 'no delete operations, only hget'],
])('%o is refused before it starts, if an SLA names the operation %s', (options, name, reason) =>
  expect(runLoad({ target: 'empty:', ...options, sla: [`${name}:p99=1ms`] })).rejects.toThrow(reason),
)
