// Threads record their decisions in shared memory. The operator can also have them written to the log.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { logDecisions } from '../../../dist/client/operator/logged-events.js'
import {
  createDecisions,
  Decisions,
  describeDecision,
  withDecisions,
} from '../../../dist/runtime/shared/decisions.js'

const start = 1_000_000
const memory = () => createDecisions()
const linesOf = (decisions: Decisions) => decisions.after().map(describeDecision)

describe('the decisions of all threads', () => {
  test('are visible to every thread, in order', () => {
    const shared = memory()
    const [opener, node] = [new Decisions(shared), new Decisions(shared)]
    opener.note(0, start, 'node 3 is down')
    node.note(2, start + 1, 'keeps hints for node 3, which is down')
    opener.note(130, start + 2, 'suspects node 2')
    expect(linesOf(opener)).toEqual([
      'the opener: node 3 is down',
      'node 2: keeps hints for node 3, which is down',
      'client 130: suspects node 2',
    ])
    expect(linesOf(node)).toEqual(linesOf(opener))
  })

  test('are counted rather than repeated within a second, even if their details differ', () => {
    const decisions = new Decisions(memory())
    for (let partition = 5; partition < 9; partition++)
      decisions.note(1, start, 'catches up', `, partition ${partition}`)
    decisions.note(1, start + 1_000, 'catches up', ', partition 9')
    expect(linesOf(decisions)).toEqual([
      'node 1: catches up, partition 5 (4 times within a second)',
      'node 1: catches up, partition 9',
    ])
  })

  test('are limited to the last thousand, each on one short line', () => {
    const decisions = new Decisions(memory())
    for (let i = 1; i <= 1_100; i++) decisions.note(1, start, `number ${i}`)
    decisions.note(1, start, `two\nlines${'.'.repeat(1_000)}`)
    const found = decisions.after()
    expect(found).toHaveLength(1_000)
    expect(found[0]?.text).toBe('number 102')
    expect(found.at(-1)?.text).toMatch(/^two lines\.{100,250}$/)
  })

  test('are appended to the message of an internal error', () => {
    const decisions = new Decisions(memory())
    expect(withDecisions('invariant broken', decisions)).toBe('invariant broken')
    decisions.note(1, start, 'has caught up')
    expect(withDecisions('invariant broken', decisions)).toContain('node 1: has caught up')
  })

  test.each([
    ['decisions', ['node 1: has caught up']],
    ['', []],
  ])('RINGSPUN_LOG=%s logs %j', (wanted, logged) => {
    vi.stubEnv('RINGSPUN_LOG', wanted)
    onTestFinished(() => void vi.unstubAllEnvs())
    const decisions = new Decisions(memory())
    const lines: string[] = []
    const end = logDecisions(decisions, (_level, text) => lines.push(text))
    decisions.note(1, start, 'has caught up')
    end()
    expect(lines).toEqual(logged)
  })
})
