// Tests the Prometheus text format, the Host header check, and number formatting.

import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { exposition, type Family } from '../../dist/monitor/exposition.js'
import { bytes, count, duration, percent } from '../../dist/monitor/format-number.js'
import { isOwnHost } from '../../dist/monitor/host-check.js'

const families: readonly Family[] = [
  {
    name: 'shop_orders_total',
    type: 'counter',
    help: 'Orders\nand \\ returns.',
    samples: [{ labels: { name: 'a "b" \\ \n<c>', place: 3 }, value: 7 }, { value: 0.5 }],
  },
  {
    name: 'shop_wait_seconds',
    type: 'histogram',
    help: 'How long customers wait.',
    samples: [
      {
        labels: { till: 'x' },
        buckets: [
          { limit: 0.001, count: 2 },
          { limit: Number.POSITIVE_INFINITY, count: 3 },
        ],
        sum: 4.5,
      },
    ],
  },
]

test('strings are escaped, and a histogram has its sum and count', () => {
  expect(exposition(families)).toBe(`# HELP shop_orders_total Orders\\nand \\\\ returns.
# TYPE shop_orders_total counter
shop_orders_total{name="a \\"b\\" \\\\ \\n<c>",place="3"} 7
shop_orders_total 0.5
# HELP shop_wait_seconds How long customers wait.
# TYPE shop_wait_seconds histogram
shop_wait_seconds_bucket{till="x",le="0.001"} 2
shop_wait_seconds_bucket{till="x",le="+Inf"} 3
shop_wait_seconds_sum{till="x"} 4.5
shop_wait_seconds_count{till="x"} 3
`)
})

const hasPromtool = spawnSync('promtool', ['--version']).status === 0

test.runIf(hasPromtool)('promtool accepts the metrics without warnings', () => {
  const input = exposition(families)
  const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })
  expect({ status, stdout, stderr }).toEqual({ status: 0, stdout: '', stderr: '' })
})

test.each([
  ['127.0.0.1:80', '127.0.0.1', true],
  ['127.0.0.1', '::ffff:127.0.0.1', true],
  ['[::1]:80', '::1', true],
  ['LOCALHOST:1', '127.0.0.1', true],
  ['host.example', '10.0.0.1', true],
  ['10.0.0.2', '10.0.0.1', false],
  ['elsewhere.example:80', '127.0.0.1', false],
  ['127.0.0.1@elsewhere.example', '127.0.0.1', false],
  ['localhost.elsewhere.example', '127.0.0.1', false],
  ['', '127.0.0.1', false],
  [undefined, '127.0.0.1', false],
] as const)('the Host header %s at the address %s is accepted: %s', (header, address, isOwn) => {
  expect(isOwnHost(header, address, ['Host.example'])).toBe(isOwn)
})

test('numbers are rounded and given a suitable unit', () => {
  expect([0, 0.25, 12.4, 1234.5].map(count)).toEqual(['0', '0.3', '12', '1,235'])
  expect(
    [undefined, 0, 0.0012, 3.456, 123.4, 999.7, 1500, 59_700, 7_260_000].map((ms) => duration(ms)),
  ).toEqual(['–', '0 ms', '1.2 µs', '3.5 ms', '123 ms', '1 s', '1.5 s', '1 min 0 s', '2 h 1 min'])
  expect([1, 0.999999, 0.9994, 0.29, 0.00013, 0].map((share) => percent(share))).toEqual([
    '100 %',
    '99.9999 %',
    '99.94 %',
    '29 %',
    '0.013 %',
    '0 %',
  ])
  expect([0.9851, 0.874, 0.0234].map((share) => percent(share))).toEqual(['98.5 %', '87.4 %', '2.3 %'])
  expect([percent(0.5, 1), percent(0.126, 0), duration(20.44, 3)]).toEqual(['50.0 %', '13 %', '20.4 ms'])
  expect([999, 1000, 3 * 2 ** 30].map(bytes)).toEqual(['999 B', '0.977 KiB', '3 GiB'])
})
