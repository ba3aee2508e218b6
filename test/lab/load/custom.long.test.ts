// Runs workload modules of the user's own functions in client threads and processes, including the examples.

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { runLoad, searchRate } from '../../../dist/lab/load/index.js'
import { loaderFlags } from '../../../dist/runtime/threads/thread-flags.js'
import { ringspun } from '../../cli/helpers.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

const fromRoot = (path: string) => fileURLToPath(new URL(`../../../${path}`, import.meta.url))
const links = fromRoot('examples/load/links.mjs')

function moduleWith(source: string, name = 'workload.mjs'): string {
  const file = join(temporary(), name)
  writeFileSync(file, source)
  return file
}

test('the link shortener counts the calls of two threads, of the warm-up and during a fault', async () => {
  const target = await openCluster({ conflicts: undefined })
  const histogramLog = join(temporary(), 'run.hlog')
  const timing = { seconds: 3, warmUpSeconds: 1, arrivals: 100, events: ['1s kill node 2'] }
  const report = await runLoad({ target, workload: links, threads: 2, keys: 50, histogramLog, ...timing })
  expect(report).toMatchObject({ verdict: 'passed', invariants: [{ problem: undefined }] })
  expect(report.calls.visit.acknowledged).toBeGreaterThan(report.latencies.visit.count)
  expect(report.phases.map(({ type }) => type)).toContain('event')
  expect(readFileSync(histogramLog, 'utf8')).toContain('Tag=visit,')
})

test('the setup runs once, and the checks see the calls of all processes', async () => {
  const workload = moduleWith(`export const workload = {
    open: ({ cluster }) => cluster.bucket('counts'),
    setup: (_, counts) => counts.counter('n').add(1000),
    operations: { scan: (_, counts) => counts.counter('n').add() },
    checks: { exact: async ({ calls }, counts) => (await counts.get('n')).value === 1000 + calls.scan.acknowledged },
  }`)
  const report = await runLoad({ target: 'cache:', workload, processes: 2, requests: 40, inFlight: 2 })
  expect(report).toMatchObject({ verdict: 'passed', calls: { scan: { acknowledged: 40 } } })
})

test('the HTTP example needs no target, and notices a server that loses clicks', async () => {
  let [clicks, step] = [0, 1]
  const server = createServer((request, response) => {
    if (request.url !== '/docs') return response.writeHead(404).end()
    clicks += step
    return response.writeHead(302, { location: '/' }).end(`click ${clicks}\n`)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/docs`
  const options = { workload: `${fromRoot('examples/load/http.mjs')}:url=${url}`, inFlight: 2 }
  // A timed run has the default warm-up, whose clicks the check must know about.
  const report = await runLoad({ ...options, seconds: 1 })
  expect(report).toMatchObject({ verdict: 'passed', failed: 0 })
  expect(report.calls.redirect.acknowledged).toBe(clicks - 2)
  step = 0
  expect((await runLoad({ ...options, requests: 20 })).problems).toEqual([
    expect.stringMatching('no click is lost'),
  ])
})

test('a search ends at the first trial whose check fails', async () => {
  const workload = { operations: { nothing: () => {} }, checks: { never: () => false } }
  const options = { workload, seconds: 0.2, warmUpSeconds: 0, arrivals: 100_000, sla: ['p50=100s'] }
  const { verdict, search } = await searchRate(options)
  expect([verdict, search.trials.length]).toEqual(['failed', 1])
})

test('a call that never ends is indeterminate, and does not keep the run from ending', async () => {
  let calls = 0
  const workload = { operations: { wait: () => ++calls === 1 && new Promise(() => {}) } }
  expect(await runLoad({ workload, requests: 10 })).toMatchObject({
    errors: { abandoned: 1 },
    calls: { wait: { acknowledged: 9, indeterminate: 1 } },
  })
}, 120_000)

test('a TypeScript module runs in processes if Node.js can run it, and is otherwise refused with a remedy', () => {
  // The second line would also be a property of a YCSB file.
  const source = `const options: { target: string } = {
    target: 'none' }
    export const workload = { operations: { typed: (): string => options.target } }`
  const shown = ringspun(
    'load',
    '--workload',
    moduleWith(source, 'typed.mts'),
    '--processes',
    '2',
    '--requests',
    '4',
  )
  expect([shown.status, shown.stdout]).toEqual([0, expect.stringMatching(/^ *typed /m)])
})

test('the command exits with its verdict although the module has left a timer running', () => {
  const source = `setInterval(() => {}, 1000)
    export const workload = { operations: { idle() {} }, checks: { fails: () => false } }`
  const { status, stdout } = ringspun('load', '--workload', moduleWith(source), '--requests', '4', '--json')
  expect([status, JSON.parse(stdout).verdict]).toEqual([1, 'failed'])
})

test('a module that never finishes loading is refused', () => {
  const { status, stderr } = ringspun('load', '--workload', moduleWith('await new Promise(() => {})'))
  expect([status, stderr]).toEqual([64, expect.stringMatching(/never\s+settles/)])
})

test('client processes inherit the flags that load TypeScript, but no script and no inspector port', () => {
  const loaders = ['--import', 'tsx', '--experimental-strip-types']
  expect(loaderFlags(['--inspect=9230', ...loaders, '-e', 'run()'])).toEqual(loaders)
})

test('the guide opens with the example of the link shortener', () => {
  const [, code] = /```mjs\n(.*?)```/s.exec(readFileSync(fromRoot('docs/guides/load.md'), 'utf8'))
  expect(readFileSync(links, 'utf8')).toContain(code.replace('// links.mjs\n', ''))
})
