// The URL of a shared target, and the events of its holder process.

import { expect, test } from 'vitest'
import { checkEvents, parseEvent } from '../../../dist/lab/load/events.js'
import { parseClusterUrl } from '../../../dist/lab/load/targets/in-process.js'
import { Totals } from '../../../dist/lab/load/totals.js'
import { judgeRun } from '../../../dist/lab/load/verdict.js'

test("a value in a target's URL is read by the type of its option", () => {
  const options = parseClusterUrl('cluster:?shared=true&dir=2024&home=7&memory=1e8&n=two')
  expect(options).toEqual({ shared: true, dir: '2024', home: '7', memory: 100_000_000, n: 'two' })
  expect(parseClusterUrl('cluster:?shared=false&dir=true')).toEqual({ shared: false, dir: 'true' })
  expect(() => parseClusterUrl('cluster:?shared=1')).toThrow('must be true or false')
})

test('the holder can be killed, stalled and replaced', () => {
  const actions = ['1s kill holder', '1s stall holder for 2s', '1s replace holder'].map(parseEvent)
  expect(actions.map(({ action }) => action)).toEqual([
    { type: 'kill-holder' },
    { type: 'stall-holder', ms: 2_000 },
    { type: 'replace-holder' },
  ])
  expect(() => checkEvents(actions, [1])).toThrow('cluster:?shared=true')
})

test.each(['kill holder for 1s', 'wipe holder', 'replace node 1', 'stall holder for 0s'])(
  'the event "%s" is refused',
  (action) => expect(() => parseEvent(`1s ${action}`)).toThrow('events are'),
)

test('an outage fails a run only beyond the time that events of the holder lasted', () => {
  const problemsWith = (type: string) => {
    const measured = { ...new Totals(1, () => {}).report([]), seconds: 10, operations: 1, servers: [] }
    const events = [{ type, lastedMs: 4_000 }]
    return judgeRun({ ...measured, events, outages: { totalMs: 4_500 } }, undefined).problems
  }
  expect(problemsWith('stall-holder')).toEqual([])
  expect(problemsWith('stall')).toEqual([expect.stringContaining('outages')])
})
