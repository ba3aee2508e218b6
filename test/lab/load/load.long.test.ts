// Tests the load generator against real targets: a cluster with threads, and a loopback server that also
// holds unrelated keys.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { runByTurns, runLoad } from '../../../dist/lab/load/index.js'
import { Connection, expectRefused, ringspun, serve, temporary } from '../../cli/helpers.js'
import { keysLeft, openCluster } from '../../runtime/threads/cluster-helpers.js'
import { startMock } from './mock-server.js'

const short = { seconds: 1, warmUpSeconds: 0.2, keys: 500 }

describe('a cluster', () => {
  test('is measured by two threads while a node dies, and keeps every write', async () => {
    const cluster = await openCluster({ nodes: 4 })
    const rows = []
    const report = await runLoad({
      ...short,
      target: cluster,
      threads: 2,
      inFlight: 8,
      events: ['300ms kill node 2'],
      onRow: (row) => rows.push(row),
    })
    expect(report).toMatchObject({
      workload: 'ycsb-a',
      threads: 2,
      verdict: 'passed',
      problems: [],
      check: { lost: 0, uncertain: 0 },
    })
    expect(report.check.writes).toBeGreaterThan(500)
    expect(report.check.keys).toBe(500)
    expect(report.events).toMatchObject([{ text: '300ms kill node 2', error: undefined }])
    expect(report.latencies.get.count + report.latencies.put.count).toBe(report.latencies.all.count)
    expect(rows.filter(({ second }) => second >= 0)).toEqual(report.rows)
    expect(await keysLeft(cluster)).toBe(0)
    // The report is plain data.
    expect(structuredClone(report)).toEqual(report)
  })

  test('gives each run a bucket with the properties that it asked for', async () => {
    const target = await openCluster({ nodes: 3 })
    for (const bucket of [
      { exact: true },
      { memory: 2 ** 21 },
      { indexes: { byName: ['name'] } },
      {},
      { exact: true },
    ]) {
      const report = await runLoad({ target, bucket, keys: 20, requests: 200 })
      const { exact, memory, indexes } = report.bucket
      expect({ exact, memory, indexes }).toEqual(bucket)
      expect(report.verdict).toBe('passed')
    }
  })

  test('receives every request that is due, and the versions of concurrent writers are counted', async () => {
    const cluster = await openCluster({ nodes: 4 })
    const drawn = []
    const workload = {
      bucket: { conflicts: 'siblings' },
      draw: () => {
        drawn.push(drawn.length)
        return { type: 'get-put', key: 'one', change: (values) => Buffer.from(`after ${values.length}`) }
      },
    }
    const report = await runLoad({
      ...short,
      target: cluster,
      workload,
      // On a busy machine, all requests may arrive at once, and a key can have at most 100 siblings.
      arrivals: 'fixed:80',
      warmUpSeconds: 0,
    })
    expect(drawn).toHaveLength(79)
    expect(report).toMatchObject({ operations: 79, failed: 0, unsent: 0, workload: 'an object' })
    expect(report.lateness.count).toBe(79)
    const { none, one, two, more } = report.versions
    expect(none + one + two + more).toBe(79)
  })

  test('is not loaded if the workload cannot be sent to threads, or a node or workload is unknown', async () => {
    const cluster = await openCluster({ nodes: 4 })
    const workload = { draw: () => ({ type: 'get', key: 'x' }) }
    const refused = (message) =>
      expect.objectContaining({ code: 'option-invalid', message: expect.stringMatching(message) })
    await expect(runLoad({ ...short, target: cluster, workload, threads: 2 })).rejects.toEqual(
      refused(/path of its module/),
    )
    await expect(runLoad({ ...short, target: cluster, events: ['900ms kill 9'] })).rejects.toEqual(
      refused(/nodes 1 2 3 4/),
    )
    await expect(runLoad({ ...short, target: cluster, workload: 'ycsb-z' })).rejects.toEqual(
      refused(/did you mean/),
    )
  })
})

test('the same seed draws the same operations in the same order', async () => {
  const drawnWith = async (seed) => {
    const { workloads } = await import('../../../dist/lab/load/workload-source.js')
    const drawn = []
    const enough = new AbortController()
    const make = async (settings) => {
      const inner = await workloads['ycsb-b'].make(settings)
      const draw = (moment) => {
        const operation = inner.draw(moment)
        if (drawn.length < 1000) drawn.push(`${operation.type} ${operation.key}`)
        else queueMicrotask(() => enough.abort())
        return operation
      }
      return { ...inner, draw }
    }
    const workload = { about: 'recorded', make }
    await runLoad({ ...short, target: 'empty:', seconds: 60, workload, seed, signal: enough.signal })
    return drawn
  }
  const first = await drawnWith(5)
  expect(first).toHaveLength(1000)
  expect(await drawnWith(5)).toEqual(first)
  expect(await drawnWith(6)).not.toEqual(first)
})

describe('a server on loopback', () => {
  test('keeps unrelated keys and loses those of the run, when run in turns with an empty target', async () => {
    const serving = await serve(
      '--dir',
      temporary(),
      '--nodes',
      '3',
      '--partitions',
      '16',
      '--memory',
      '32',
      '--faults',
    )
    const connection = await Connection.open(serving.port)
    await connection.say('SET', 'load:of:others', 'stays')
    const server = `redis://127.0.0.1:${serving.port}`
    const events = ['100ms kill node 1 for 500ms', '200ms stall node 2 for 10ms']
    const reports = await runByTurns([
      // The kill can fail every put in flight. They must be a small share, even on a slow machine.
      { ...short, target: server, events, inFlight: 4 },
      { ...short, target: 'empty:' },
      { ...short, target: server, workload: 'cart', inFlight: 4 },
    ])
    expect(reports.map(({ problems }) => problems)).toEqual([[], [], []])
    expect(reports.map(({ check }) => check?.lost)).toEqual([0, undefined, 0])
    expect(reports[0].events[0].lastedMs).toBeGreaterThanOrEqual(500)
    expect(reports[2].check.writes).toBeGreaterThan(0)
    expect(await connection.say('KEYS', '*')).toEqual(['load:of:others'])
    await serving.end('SIGTERM')
  })

  test('that does not allow faults refuses an event before the run writes', async () => {
    const serving = await serve(
      '--dir',
      temporary(),
      '--threads',
      '0',
      '--partitions',
      '16',
      '--memory',
      '32',
    )
    const phases = []
    const options = {
      ...short,
      target: `redis://127.0.0.1:${serving.port}`,
      onPhase: (phase) => phases.push(phase),
    }
    await expect(runLoad({ ...options, events: ['100ms isolate node 1'] })).rejects.toThrow(
      /does not allow.*--faults/,
    )
    expect(phases).toEqual([])
    await serving.end('SIGTERM')
  })

  test('that exits during the run fails the check, but still yields a report', async () => {
    const { target, end } = await startMock()
    const options = { target, workload: 'cart', seconds: 60, warmUpSeconds: 0, keys: 50 }
    // The server exits once operations have succeeded, and the run stops once others have failed.
    const enough = new AbortController()
    const onRow = ({ failed, latencies }) => {
      if (failed > 0) enough.abort()
      else if (latencies.count > 0) end()
    }
    const report = await runLoad({ ...options, onRow, signal: enough.signal })
    expect(report.latencies.all.count).toBeGreaterThan(0)
    expect(report.errors['connection-lost']).toBeGreaterThan(0)
    expect(report.check).toMatchObject({ keys: 0, lost: 0, overwritten: 0 })
    expect(report.check.unreadable).toBeGreaterThan(0)
    expect(report.problems[0]).toMatch(/keys could not be read back/)
  })

  test('that is not running is named in the error', async () => {
    await expect(runLoad({ ...short, target: 'redis://127.0.0.1:1' })).rejects.toMatchObject({
      code: 'server-unreachable',
      message: expect.stringContaining('redis://127.0.0.1:1'),
    })
  })
})

describe('the command', () => {
  const run = (...args) =>
    ringspun('load', '--target', 'empty:', '--seconds', '0.5', '--warm-up', '0', ...args)

  test('prints a table within 100 columns or JSON, and writes one CSV line per second', () => {
    const dir = mkdtempSync(join(tmpdir(), 'ringspun-load-'))
    onTestFinished(() => rmSync(dir, { recursive: true }))
    const file = join(dir, 'rows.csv')
    const shown = run('--csv', file)
    expect(shown.status).toBe(0)
    expect(shown.stdout).toMatch(/^OPERATION +PER SECOND +MEAN/)
    for (const line of shown.stdout.split('\n')) expect(line.length).toBeLessThanOrEqual(100)
    expect(shown.stderr).toMatch(/^0 ms left .*\/s/m)
    expect(readFileSync(file, 'utf8')).toMatch(/^target,second,.*\nempty:,0,/)
    const json = run('--json')
    expect(json.stderr).toBe('')
    expect(JSON.parse(json.stdout)).toMatchObject({ holds: true, reports: [{ target: 'empty:' }] })
  })

  test('runs a user-defined workload, and fails if its check does', () => {
    const dir = mkdtempSync(join(tmpdir(), 'ringspun-load-'))
    onTestFinished(() => rmSync(dir, { recursive: true }))
    const file = join(dir, 'own.mjs')
    writeFileSync(
      file,
      `export const workload = { about: 'own', parameters: { key: 'which' }, make: ({ parameters }) => ({
         initial: () => ({ key: parameters.key, value: Buffer.from('x') }),
         draw: () => ({ type: 'update', key: parameters.key, change: () => Buffer.from('x') }),
         check: (operation, values) => values.length > 0 ? operation.key + ' is wrong' : undefined }) }`,
    )
    const shown = ringspun(
      'load',
      '--target',
      'cluster:?nodes=3',
      '--seconds',
      '0.5',
      '--warm-up',
      '1',
      '--keys',
      '1',
      '--workload',
      `${file}:key=ann`,
    )
    expect(shown.stdout).toMatch(/^Target: a temporary in-memory cluster of 3 nodes.*^Bucket: .*n 3/ms)
    expect(shown.stdout).toMatch(/FAILED: \d+ results were wrong: ann is wrong/)
    expect(shown.status).toBe(1)
    expectRefused(run('--workload', `${file}:ky=ann`), 64, /did you mean key/)
  })

  test('names the line of a workload that fails', () => {
    const dir = mkdtempSync(join(tmpdir(), 'ringspun-load-'))
    onTestFinished(() => rmSync(dir, { recursive: true }))
    const file = join(dir, 'faulty.mjs')
    writeFileSync(
      file,
      `export const workload = { about: 'faulty', make: () => ({ draw: () => missing.key }) }`,
    )
    expectRefused(
      run('--workload', file),
      70,
      /the workload failed: missing is not defined, at .*faulty\.mjs:1/,
    )
  })

  test('stops early on Ctrl+C, prints its report, and deletes its keys', async () => {
    const serving = await serve('--dir', temporary(), '--nodes', '3', '--partitions', '16', '--memory', '32')
    const program = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
    const target = `redis://127.0.0.1:${serving.port}`
    const child = spawn(process.execPath, [
      program,
      'load',
      '--target',
      target,
      '--seconds',
      '600',
      '--keys',
      '200',
    ])
    onTestFinished(() => child.kill('SIGKILL'))
    const closed = once(child, 'close')
    let output = ''
    child.stdout.on('data', (text) => {
      output += text
    })
    let progress = ''
    for await (const text of child.stderr) {
      progress += text
      if (!child.killed && /left/.test(progress)) child.kill('SIGINT')
    }
    const [status] = await closed
    expect(output).toMatch(/none is missing/)
    expect(progress).toMatch(/^warm-up \d\d s .*stopping early/ms)
    expect(status).toBe(0)
    const connection = await Connection.open(serving.port)
    expect(await connection.say('DBSIZE')).toBe(0)
    await serving.end('SIGTERM')
  })

  test('exits with status 2 if nothing was verified, and compares that run with the next', () => {
    const [json, html] = ['before.json', 'report.html'].map((name) => join(temporary(), name))
    const before = ringspun('load', '--no-verify', '--requests', '100', '--keys', '10', '--json')
    expect(before.status).toBe(2)
    expect(JSON.parse(before.stdout)).toMatchObject({ holds: false, verdict: 'not-verified' })
    writeFileSync(json, before.stdout)
    expect(
      ringspun('load', '--target', 'empty:', '--requests', '100', '--compare', json, '--html', html).status,
    ).toBe(0)
    expect(readFileSync(html, 'utf8')).toMatch(/A: ycsb-a on cluster:.*B: ycsb-a on empty:.*B \/ A/s)
    expectRefused(run('--compare', html, '--html', html), 64, /is not the output of/)
  })

  test('exits with status 1 if a service level is missed, and with 64 for invalid options', () => {
    const missed = run('--sla', 'p50=1ms@2000000000')
    expect(missed.status).toBe(64)
    expect(run('--sla', 'p50=1s@100').status).toBe(0)
    expect(run('--sla', 'p99=1s@100').status).toBe(2)
    expect(run('--sla', 'get:p0.1=0ms').status).toBe(1)
    expectRefused(run('--thread', '2'), 64, /did you mean --threads/)
    expectRefused(run('--event', '100ms kill node 1'), 64, /empty: has no nodes/)
    expectRefused(run('--n', '3', '--w=2'), 64, "set it in the target: --target 'cluster:?n=3&w=2'")
    expectRefused(run('--seconds', '-1'), 64, /--seconds/)
  })
})
