// Tests the report of `ringspun tune`. It describes the recommended setting in plain words, or the closest
// ones, and puts a broken guarantee first.

import { describe, expect, it } from 'vitest'
import { renderReport } from '../../dist/cli/lab/tune-report.js'
import type { StalenessCheck } from '../../dist/lab/tune/check.js'
import { choose, type Targets } from '../../dist/lab/tune/choose.js'
import { matrix } from '../lab/tune/round-matrix.js'

const disk = { dir: '/data', isInMemory: false }

function printed(
  wishes: Targets,
  checks: readonly StalenessCheck[] = [],
  more: Partial<typeof matrix> = {},
): string {
  const found = { ...matrix, ...more }
  return renderReport({ matrix: found, choice: choose(found, wishes), checks }, wishes, disk).join('\n')
}

const check = (r: number, stale: number): StalenessCheck => ({
  ...{ n: 3, r, w: 2, dw: 1, writes: { p50: 1, p99: 1, p999: 1 } },
  shares: [
    {
      afterMs: 0.1,
      reads: 1000,
      stale,
      predicted: 0.0123,
      forecast: 0.0123,
      measured: stale / 1000,
      interval: [0.01, 0.02],
    },
  ],
})

describe('the report', () => {
  it('starts with the setting in words, and the code for it', () => {
    const text = printed({ survive: 1, p999Ms: 10 })
    expect(text.split('\n').slice(0, 8)).toEqual([
      'Use 3 replicas. A read waits for 2 of them, and a write waits for 2, 1 of them on disk:',
      '',
      "    cluster.bucket('NAME', { conflicts: 'last-write-wins', n: 3, r: 2, w: 2, dw: 1 })",
      '',
      '- Latency: p99.9 is 200 µs for reads and 7 ms for writes. Your target is 10 ms.',
      '- Staleness: no read misses an acknowledged write, because r + w > n.',
      '- Availability: reads succeed with 1 node down, writes with 2 nodes down.',
      '- Durability: an acknowledged write survives kill -9 and a power failure.',
    ])
  })

  it('shows how close each target can get when not all can be met', () => {
    const text = printed({ survive: 1, p999Ms: 0.5, stale: { share: 0, afterMs: 0 } })
    expect(text).toContain('- --p99.9 0.5ms: p99.9 is 2 ms with n 3, r 2, w 2, dw 0')
    expect(printed({ survive: 4, p999Ms: 0.5 })).toContain(
      '- --survive 4: requests succeed with 3 nodes down with n 4',
    )
  })

  it('shows the forecast and measured shares of stale reads side by side', () => {
    expect(printed({ survive: 1 }, [check(1, 15)])).toMatch(
      /3 +1 +2 +1 +100 µs +1\.2 % +1\.5 % +1 % to 2 % +1,000/,
    )
  })

  it('starts with the broken guarantee if there were stale reads with r + w > n', () => {
    expect(printed({ survive: 1 }, [check(1, 15), check(2, 0)])).not.toContain('BROKEN')
    expect(printed({ survive: 1 }, [check(2, 1)])).toMatch(/^A GUARANTEE IS BROKEN: .*n 3, r 2, w 2, dw 1/)
  })

  it('starts by saying that the result is undecided if it rests on a few requests', () => {
    const writes = { p50: 1, p99: 2, p999: 8, count: 1_278, p999Interval: [3, Number.POSITIVE_INFINITY] }
    const text = printed({ survive: 1, p999Ms: 10 }, [], {
      rows: matrix.rows.map((row) => ({ ...row, writes })),
    })
    expect(text).toMatch(/^UNDECIDED: /)
    expect(text).toContain('- n 3, r 2, w 2, dw 1: 1,278 puts and 100,000 gets give a p99.9 of 3 ms or more')
    expect(text).toContain('The best guess is 3 replicas.')
  })

  it('warns about steal time', () => {
    const report = { matrix, choice: choose(matrix, { survive: 1 }), checks: [], stolenShare: 0.3 }
    expect(renderReport(report, { survive: 1 }, disk).at(-1)).toMatch(/^The hypervisor withheld 30 %/)
  })

  it('warns about a busy machine', () => {
    expect(printed({ survive: 1 }, [], { warnings: ['node 1 is slow'] })).toContain('logged 1 warning')
    const choice = choose(matrix, { survive: 1 })
    const report = (load: number) =>
      renderReport({ matrix, choice, checks: [] }, { survive: 1 }, { ...disk, load }).join('\n')
    expect(report(9)).toContain('Other programs kept this machine busy (a load of 9.0')
    expect(report(0.1)).not.toContain('Other programs')
  })
})
