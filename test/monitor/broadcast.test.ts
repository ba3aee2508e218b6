// When sampling fails, the log gets one line for each period without metrics.

import { expect, onTestFinished, test, vi } from 'vitest'
import { Broadcast } from '../../dist/monitor/broadcast.js'
import { hostileSource } from './source.js'

test('each period without metrics is logged once', () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const { sample, ...source } = hostileSource()
  let isAway = false
  const lines: string[] = []
  const failing = () => {
    if (isAway) throw new Error('away')
    return sample()
  }
  const broadcast = new Broadcast({ ...source, sample: failing }, (text) => lines.push(text))
  for (const state of [true, false, true]) {
    isAway = state
    vi.advanceTimersByTime(3_000)
  }
  broadcast.close()
  expect(lines).toEqual(Array(2).fill('cannot read metrics for the dashboard: away'))
})
