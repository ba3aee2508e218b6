// Tests the `ringspun tune` command: a short run that turns targets into a setting, and invalid targets.

import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import type { TuneReport } from '../../../dist/lab/tune/tune.js'
import { expectRefused, ringspun, temporary } from '../../cli/helpers.js'

describe('tune', () => {
  test('measures, recommends and checks, and leaves nothing behind', () => {
    const dir = temporary()
    const wishes = ['--p99.9', '60', 's', '--stale', '100%@10ms', '--survive', '1']
    const ended = ringspun('tune', ...wishes, '--nodes', '3', '--seconds', '1', '--dir', dir, '--json')
    expect(ended).toMatchObject({ status: 0, stderr: '' })
    const { matrix, choice, checks } = JSON.parse(ended.stdout) as TuneReport
    expect(choice.row).toMatchObject({ n: 3, r: 2, w: 2, dw: 1 })
    expect(matrix.rows).toHaveLength(39)
    for (const { reads, writes } of matrix.rows) {
      expect(reads.p50).toBeGreaterThan(0)
      expect(writes.p999).toBeGreaterThanOrEqual(writes.p50)
    }
    expect(checks.map(({ n, r, w }) => [n, r, w].join())).toEqual(['3,2,2', '3,1,1', '3,1,2', '3,2,1'])
    expect(checks[0]?.shares.map(({ stale }) => stale)).toEqual([0, 0, 0, 0, 0, 0])
    const partial = matrix.rows.find(({ n, r, w, dw }) => [n, r, w, dw].join() === '3,1,2,0')
    expect(checks[2]?.shares.map(({ forecast }) => forecast)).toEqual(partial?.stale)
    expect(readdirSync(dir)).toEqual([])
  })

  test('refuses the directory of a cluster', () => {
    const dir = temporary()
    writeFileSync(join(dir, 'ringspun.json'), '{}')
    expectRefused(
      ringspun('tune', '--dir', dir),
      64,
      'holds the data of a cluster: pass its parent directory as --dir',
    )
    expect(readdirSync(dir)).toEqual(['ringspun.json'])
  })

  test.each([
    ['--p99.9 5', '--p99.9 must be a time of up to 60s with its unit, such as 5ms or 0.005s, got 5'],
    [
      '--stale 10ms',
      '--stale must be a share of reads and a time after the write, such as 0.1%@10ms, got 10ms',
    ],
    ['--p99 5ms', 'there is no option --p99; did you mean --p99.9?'],
    ['--nodes 3 --survive 3', '--survive 3 needs more than 3 nodes, got --nodes 3'],
    ['--conflicts none', '--conflicts must be one of siblings, last-write-wins, got none'],
    ['--seconds 0', '--seconds must be an integer from 1 to 600, got 0'],
    ['--dir /nonexistent/x', '--dir must be a directory that exists, got /nonexistent/x'],
  ])('refuses %s with status 64 and a message', (line, sentence) => {
    expectRefused(ringspun('tune', ...line.split(' ')), 64, sentence)
  })
})
