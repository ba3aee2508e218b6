// Tests parsing the targets of `ringspun tune`: times and percentages as people type them.

import { describe, expect, it } from 'vitest'
import { joinValues, staleOption, timeOption } from '../../dist/cli/lab/tune-targets.js'

describe('a time', () => {
  it.each([
    ['5ms', 5],
    ['5 ms', 5],
    ['0.005s', 5],
    ['.5ms', 0.5],
    ['500us', 0.5],
    ['500µs', 0.5],
    ['0.0051s', 5.1],
    ['60s', 60_000],
  ])('is parsed from %s', (text, ms) => {
    expect(timeOption('p99.9', text)).toBe(ms)
  })

  it.each(['5', '', 'ms', '-5ms', '5m', '5,5ms', '1e3ms', '0ms', '61s', '5ms5', 'five ms'])(
    'is refused as "%s"',
    (text) => {
      expect(() => timeOption('p99.9', text)).toThrow(
        `--p99.9 must be a time of up to 60s with its unit, such as 5ms or 0.005s, got ${text}`,
      )
    },
  )
})

describe('a share of stale reads', () => {
  it.each([
    ['0.1%@10ms', 0.001, 10],
    ['0.1 % @ 10 ms', 0.001, 10],
    ['1% after 0.01s', 0.01, 10],
    ['0%@0ms', 0, 0],
    ['5%', 0.05, 0],
  ])('is parsed from %s', (text, share, afterMs) => {
    expect(staleOption(text)).toEqual({ share, afterMs })
  })

  it.each(['0.1', '101%@1ms', '0.1%@10', '0.1%@', '@10ms', '10ms@0.1%', ''])('is refused as "%s"', (text) => {
    expect(() => staleOption(text)).toThrow('such as 0.1%@10ms, got')
  })
})

it('a value that the shell split into several words is rejoined', () => {
  const join = (line: string) => joinValues(line.split(' '), ['p99.9', 'stale'])
  expect(join('--p99.9 5 ms --stale 0.1% @ 10 ms --json')).toEqual([
    ...['--p99.9', '5 ms', '--stale', '0.1% @ 10 ms', '--json'],
  ])
  expect(join('--p99.9=5 ms --dir a b')).toEqual(['--p99.9=5 ms', '--dir', 'a', 'b'])
})
