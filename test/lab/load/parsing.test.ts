// Tests the parsing of user input: rates, events, service levels, addresses and options. An error message
// shows the correct form.

import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { checkArrivals } from '../../../dist/lab/load/arrivals.js'
import { checkEvents, parseEvent } from '../../../dist/lab/load/events.js'
import { newHistogram, newMeasured, recordMillis } from '../../../dist/lab/load/measured.js'
import { checkLoadOptions, loadShape } from '../../../dist/lab/load/options.js'
import { judgeServiceLevel, parseServiceLevel } from '../../../dist/lab/load/service-level.js'
import { parseClusterUrl } from '../../../dist/lab/load/targets/in-process.js'
import { Totals } from '../../../dist/lab/load/totals.js'
import { parseWorkload } from '../../../dist/lab/load/workload-source.js'
import { nameOf, parseRedisUrl } from '../../../dist/redis-client/address.js'

const refused = (reason) =>
  expect.objectContaining({ code: 'option-invalid', message: expect.stringMatching(reason) })

describe('rates', () => {
  it.each([
    ['5000', { rate: 5000, spacing: 'random' }],
    ['5000/s', { rate: 5000, spacing: 'random' }],
    ['fixed:12.5', { rate: 12.5, spacing: 'even' }],
    ['1000..8000', { rate: { type: 'ramp', from: 1000, to: 8000 }, spacing: 'random' }],
    ['100,0,200', { rate: { type: 'steps', rates: [100, 0, 200] }, spacing: 'random' }],
    ['sine:10..80', { rate: { type: 'sine', low: 10, high: 80 }, spacing: 'random' }],
    [
      'fixed:sine:10..80/60s',
      { rate: { type: 'sine', low: 10, high: 80, periodMs: 60_000 }, spacing: 'even' },
    ],
  ])('parses %s', (text, arrivals) => expect(checkArrivals(text)).toEqual(arrivals))

  it.each(['', 'fast', '-5', '0', '1..', '1,,2', '5..10/60s', 'sine:5', 'sine:1..2/0s', '1e9', '99999999'])(
    'refuses %j',
    (text) => expect(() => checkArrivals(text)).toThrow(refused(/rates are 5000, /)),
  )
})

describe('events', () => {
  it.each([
    ['10s kill node 2', 10_000, { type: 'kill', node: 2 }],
    ['10s kill node 2 for 5s', 10_000, { type: 'kill', node: 2, ms: 5_000 }],
    ['500ms wipe 3', 500, { type: 'wipe', node: 3 }],
    ['1.5s stall node 1 for 200ms', 1_500, { type: 'stall', node: 1, ms: 200 }],
    ['1m isolate node 4', 60_000, { type: 'isolate', node: 4, ms: undefined }],
    ['2s heal', 2_000, { type: 'heal' }],
    ['2s join', 2_000, { type: 'join', nodes: 1 }],
    ['2s join 3 nodes', 2_000, { type: 'join', nodes: 3 }],
    ['2s leave node 1', 2_000, { type: 'leave', node: 1 }],
  ])('parses %s', (text, atMs, action) => expect(parseEvent(text)).toEqual({ atMs, action, text }))

  it.each([
    ['kill node 2', /must start with a time/],
    ['10s', /the action is missing/],
    ['10s kil node 2', /did you mean kill/],
    ['10s kill', /cannot be followed by ""/],
    ['10s kill node two', /cannot be followed by "node two"/],
    ['10s join 0 nodes', /cannot be followed/],
    ['10s wipe 2 for 5s', /cannot be followed/],
    ['10s kill 2 for 0s', /a kill must last from 1ms to 600s/],
    ['10s stall 2 for 11m', /a stall must last from 1ms to 600s/],
  ])('refuses %j', (text, reason) => expect(() => parseEvent(text)).toThrow(refused(reason)))

  it('may only name nodes that the cluster has at that time', () => {
    const events = ['5s kill node 4', '1s join'].map(parseEvent)
    expect(() => checkEvents(events, [1, 2, 3])).not.toThrow()
    expect(() => checkEvents([events[0]], [1, 2, 3])).toThrow(refused(/the cluster has the nodes 1 2 3/))
  })
})

describe('service levels', () => {
  const histogram = newHistogram()
  for (let ms = 1; ms <= 1000; ms++) recordMillis(histogram, ms)
  const judge = (text, failed = 0) => judgeServiceLevel(parseServiceLevel(text), histogram, failed, 5000, 10)

  it('hold at a percentile and a rate', () => {
    expect(judge('p99=995ms').holds).toBe(true)
    expect(judge('p99=980ms').holds).toBe(false)
    expect(judge('p50 <= 501ms @ 5000rps').holds).toBe(true)
    expect(judge('p50=501ms@5050/s').holds).toBe(true)
    expect(judge('p50=501ms@6000').holds).toBe(false)
    expect(judge('max=1.01s').holds).toBe(true)
  })

  it('count a failed request as one with infinite latency', () => {
    expect(judge('p99=2s', 9).holds).toBe(true)
    expect(judge('p99=2s', 20)).toMatchObject({ holds: false, ms: Number.POSITIVE_INFINITY })
    expect(judgeServiceLevel(parseServiceLevel('get:p99=2s'), undefined, 0, 0, 10).holds).toBe(false)
  })

  it('of one operation are judged by its own failures and rate', () => {
    const totals = new Totals(1, () => {})
    totals.begin({ startAt: 0, fromMs: 0, untilMs: 1000, warmUpMs: 0 })
    const measured = newMeasured()
    measured.latencies = { get: newHistogram(), put: newHistogram() }
    for (let i = 0; i < 1000; i++) recordMillis(measured.latencies[i < 900 ? 'get' : 'put'], 1)
    measured.failures = newHistogram()
    for (let i = 0; i < 100; i++) recordMillis(measured.failures, 1)
    measured.failed = { put: 100 }
    totals.add(0, 1000, measured)
    const levels = [
      'get:p99=5ms',
      'put:p99=5ms',
      'p99=5ms',
      'get:p99=5ms@900',
      'put:p40=5ms@900',
      'p50=5ms@1000',
    ]
    const { sla } = totals.report(levels.map((level) => parseServiceLevel(level)))
    expect(sla.map(({ holds }) => holds)).toEqual([true, false, false, true, false, true])
    expect(sla.map(({ perSecond }) => perSecond)).toEqual([900, 100, 1000, 900, 100, 1000])
  })

  it.each([
    ['fast', /write it like p99\.9=20ms/],
    ['p0=5ms', /percentile/],
    ['p101=5ms', /percentile/],
    ['p99=5', /not a valid latency/],
  ])('refuses %j', (text, reason) => expect(() => parseServiceLevel(text)).toThrow(refused(reason)))
})

describe('targets', () => {
  it('name a server, or the options of a cluster', () => {
    expect(parseRedisUrl('redis://me:p%40ss@[::1]:7000/3?connections=4')).toEqual({
      host: '::1',
      port: 7000,
      username: 'me',
      password: 'p@ss',
      database: 3,
      connections: 4,
    })
    expect(nameOf(parseRedisUrl('redis://:secret@localhost/2'))).toBe('redis://localhost:6379/2')
    expect(nameOf(parseRedisUrl('rediss://localhost:7379'))).toBe('rediss://localhost:7379')
    expect(parseClusterUrl('cluster:')).toEqual({})
    expect(parseClusterUrl('cluster:?nodes=4&durability=memory')).toEqual({ nodes: 4, durability: 'memory' })
  })

  it.each([
    'rediss://h?ca=/nowhere/ca.pem',
    'redis://h?ca=/nowhere/ca.pem',
    'redis://',
    'redis://h/x',
    'redis://h?pool=3',
    'redis://h?connections=0',
    'redis://h:99999',
  ])('refuses %j', (text) => expect(() => parseRedisUrl(text)).toThrow(refused(/a target is redis:\/\//)))

  it('refuses anything but options after cluster:', () => {
    expect(() => parseClusterUrl('cluster:3')).toThrow(refused(/must be cluster:/))
  })
})

describe('options', () => {
  const target = 'empty:'

  it('have defaults', () => {
    const { client, workload } = checkLoadOptions({ target })
    expect(workload).toBe('ycsb-a')
    expect(client).toMatchObject({ durationMs: 10_000, clients: 1, inFlight: 64, seed: 1, keys: 10_000 })
    expect(checkLoadOptions({ target, arrivals: 100 }).client.inFlight).toBe(4096)
  })

  it.each([
    [{ target: 5 }, /target must be/],
    [{ target, workload: { draw: 1 } }, /workload must be a name, .*, got an object/],
    [{ target, seconds: 0 }, /seconds must be/],
    [{ target, seconds: '5' }, /seconds must be/],
    [{ target, threads: 0 }, /threads must be an integer/],
    [{ target, inFlight: 1.5 }, /inFlight must be/],
    [{ target, arrivals: Number.NaN }, /rate must be/],
    [{ target, arrivals: { rate: { type: 'steps', rates: [] } } }, /rate must be/],
    [{ target, events: ['now kill 1'] }, /must start with a time/],
    [{ target, seconds: 5, events: ['5s kill 1'] }, /the run ends after 5 seconds/],
  ])('refuses %j', (options, reason) => expect(() => checkLoadOptions(options)).toThrow(refused(reason)))

  it('suggests the right name for a wrong one', () => {
    expect(() => checkLoadOptions({ target, thread: 2 })).toThrow(/did you mean threads/)
    expect(() => checkLoadOptions({ target, rate: 100 })).toThrow(/use arrivals/)
    expect(() => checkLoadOptions()).toThrow(/options must be an object, got undefined/)
  })

  it('are all documented', () => {
    const page = readFileSync(new URL('../../../docs/guides/load.md', import.meta.url), 'utf8')
    const [, table] = /\| Option of `runLoad` \|.*\n((?:\|.*\n)+)/.exec(page)
    const documented = [...table.matchAll(/^\| (`.*?`) \|/gm)].flatMap(([, cell]) => cell.match(/\w+/g))
    expect(documented).toEqual(Object.keys(loadShape))
  })

  it('of a workload follow its name', () => {
    expect(parseWorkload('cart:robots=0.1,users=5')).toEqual({
      workload: 'cart',
      parameters: { robots: '0.1', users: '5' },
    })
    expect(parseWorkload('./my.mjs')).toEqual({ workload: './my.mjs', parameters: {} })
    expect(() => parseWorkload('cart:robots=0.1,users')).toThrow(/"users" is not PARAMETER=VALUE/)
    expect(() => parseWorkload('cart:robots')).toThrow(/"robots" is not PARAMETER=VALUE/)
    const { workload, client } = checkLoadOptions({ target, workload: 'cart:robots=0.1' })
    expect([workload, client.parameters]).toEqual(['cart', { robots: '0.1' }])
  })
})
