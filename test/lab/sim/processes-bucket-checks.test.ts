// The checks of buckets and queues in the simulation of processes accept legal histories, and reject those
// that break a guarantee.

import { describe, expect, it } from 'vitest'
import { History } from '../../../build/simulation/processes/history.js'
import {
  checkExpiry,
  checkReports,
  expiriesOf,
} from '../../../build/simulation/processes/workloads/bucket-checks.js'
import { anyValue, checkRegister } from '../../../build/simulation/processes/workloads/register.js'

const [ann, bob] = [{}, {}]

function call(client, name, start, end, more = {}) {
  return {
    client,
    space: 'b',
    name,
    key: 'k',
    outcome: 'ok',
    start,
    end,
    startedAt: start,
    endedAt: end,
    ...more,
  }
}
const put = (client, id, start, end, more = {}) => call(client, 'put', start, end, { writes: id, ...more })
const remove = (client, start, end, name = 'delete') => call(client, name, start, end, { writes: 0 })
const get = (id, start) => call(bob, 'get', start, start + 1, { found: [id] })

function broken(calls, { reports = [], ttls = [], faults = [] } = {}) {
  const history = new History(() => {})
  history.calls.push(...calls)
  history.disturbances.push(...faults)
  const checks = new Set()
  const fail = (check) => void checks.add(check)
  const facts = { covered: new Map(), ttls: new Map(ttls), reports: new Map(reports) }
  const keepsPlace = ({ error }) => error?.code === 'aborted-in-flight'
  checkRegister(
    [...calls, ...expiriesOf(calls, facts)],
    { isCache: false, mustSee: () => true, keepsPlace },
    fail,
  )
  checkExpiry(calls, facts, fail)
  checkReports(calls, facts, history, fail)
  return [...checks]
}

describe('a read of a bucket', () => {
  it('may find a put that overlaps with a clear, but not one that had returned before it', () => {
    expect(broken([put(ann, 1, 1, 3), remove(ann, 2, 4, 'clearBucket'), get(1, 5)])).toEqual([])
    for (const id of [1, anyValue])
      expect(broken([put(ann, 1, 1, 2), remove(ann, 3, 4, 'clearBucket'), get(id, 5)])).toEqual([
        'a read is older than a write',
      ])
  })

  it('must not find an aborted write after a later write of the same thread', () => {
    const history = (code) => [
      put(ann, 1, 1, 2, { outcome: 'indeterminate', error: { code } }),
      put(ann, 2, 3, 4),
      get(1, 5),
    ]
    expect(broken(history('deadline'))).toEqual([])
    expect(broken(history('aborted-in-flight'))).toEqual(['a read is older than a write'])
  })

  it('may miss a value that has a ttl, and must miss it afterwards', () => {
    const write = put(ann, 1, 1, 2)
    const ttls = [[write, 100]]
    expect(broken([write, get(1, 50), get(0, 200)], { ttls })).toEqual([])
    expect(broken([write, get(1, 200)], { ttls })).toEqual(['an expired value is returned'])
  })
})

describe('a write', () => {
  const told = (existed, ...writes) => writes.map((write) => [write, { existed }])

  it('must report the value of the write before it, unless a node fails', () => {
    const calls = [put(ann, 1, 1, 3), remove(ann, 2, 4)]
    const reports = told(false, calls[1])
    expect(broken(calls, { reports: told(true, calls[1]) })).toEqual([])
    expect(broken(calls, { reports })).toEqual(['a write misreports the value before it'])
    expect(broken(calls, { reports, faults: [{ kind: 'kill-node', from: 0, until: 0 }] })).toEqual([])
  })

  it('must not report a value that a concurrent delete has reported', () => {
    const deletes = [remove(ann, 3, 6), remove(bob, 4, 7)]
    const reports = told(true, ...deletes)
    expect(broken([put(ann, 1, 1, 2), ...deletes], { reports })).toEqual([
      'two deletes report the same value',
    ])
    expect(broken([put(ann, 1, 1, 2), ...deletes, put({}, 2, 5, 8)], { reports })).toEqual([])
  })
})

describe('the queued puts of a thread beside a clear', () => {
  const puts = [1, 2, 3].map((id) => put(ann, id, id, 10 + id))
  const clear = remove(bob, 4, 20, 'clearBucket')
  /** `previous` has the ID that each put reports, or 0. */
  const report = (previous: number[], more = []) =>
    broken([...puts, clear, ...more], {
      reports: puts.map((each, at) => [each, { existed: previous[at] !== 0, previous: [previous[at]] }]),
    })

  it('may find no value once for each clear', () => {
    expect(report([0, 1, 2])).toEqual([])
    expect(report([0, 0, 2])).toEqual([])
    expect(report([0, 0, 0])).toEqual(['no order of a clear explains a write'])
    expect(report([0, 0, 0], [remove(bob, 5, 21, 'clearBucket')])).toEqual([])
  })

  it('must not report a value that the put before them has replaced', () => {
    expect(report([0, 1, 1])).toEqual(['no order of a clear explains a write'])
  })

  it('must be kept once one of them has seen the clear', () => {
    const miss = { ...get(0, 30), client: ann }
    expect(report([0, 1, 2], [miss])).toEqual([])
    expect(report([0, 0, 2], [miss])).toEqual(['a write that followed a clear is lost'])
  })
})
