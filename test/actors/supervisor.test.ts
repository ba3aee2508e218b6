// The supervisor restarts a crashed node with exponential backoff, and only rarely once it has crashed too
// often. An unresponsive node is marked as slow, and is not restarted. All live nodes are notified of every
// change.

import { describe, expect, it } from 'vitest'
import type { Turn } from '../../dist/actors/actor.js'
import { type SupervisorState, supervisorActor } from '../../dist/actors/supervisor/supervisor.js'
import { limits } from '../../dist/base/limits.js'
import { singleAddress } from '../../dist/core/protocol/address.js'
import type { Envelope, Message, SupervisorMessage } from '../../dist/core/protocol/envelope.js'
import type { NodesChanged } from '../../dist/core/protocol/nodes.js'

const self = singleAddress('supervisor', 0)

interface Bench {
  readonly tell: (message: SupervisorMessage) => void
  readonly sent: { readonly to: string; readonly message: Message }[]
  readonly timers: { readonly at: number; readonly message: Message }[]
  readonly clock: { now: number }
  /** The last `nodes-changed`, as `node:state:generation`. */
  readonly view: () => string
}

function bench(): Bench {
  const sent: Bench['sent'] = []
  const timers: Bench['timers'] = []
  const clock = { now: 0 }
  const turn = {
    get now() {
      return clock.now
    },
    random: () => 0.5,
    send: (to: { kind: string; node: number }, message: Message) =>
      void sent.push({ to: `${to.kind} ${to.node}`, message }),
    note: () => {},
    after: (delay: number, _to: unknown, message: Message) =>
      void timers.push({ at: clock.now + delay, message }),
  } as unknown as Turn
  const state: SupervisorState = supervisorActor.start(self, turn)
  const tell = (message: SupervisorMessage) => {
    const envelope: Envelope<SupervisorMessage> = { to: self, from: self, request: 0, deadline: 0, message }
    supervisorActor.receive(state, envelope, turn)
  }
  const view = () => {
    const last = sent.map(({ message }) => message).findLast((each) => each.type === 'nodes-changed')
    return ((last as NodesChanged | undefined)?.nodes ?? [])
      .map((each) => `${each.node}:${each.state}:${each.generation}`)
      .join(' ')
  }
  return { tell, sent, timers, clock, view }
}

const ready = (node: number, generation = 1) => ({ type: 'node-ready', node, generation }) as const
const exited = (node: number, generation = 1, failure = true) =>
  ({ type: 'node-exited', node, generation, reason: 'test', failure }) as const

describe('the supervisor', () => {
  it('sends changes only to its own dispatcher and to live nodes', () => {
    const { tell, sent, view } = bench()
    tell(ready(1))
    tell(ready(2))
    sent.length = 0
    tell(exited(1))
    expect(sent.map(({ to }) => to)).toEqual(['host 0', 'host 2'])
    expect(view()).toBe('1:down:1 2:up:1')
  })

  it('restarts a crashed node after a delay that doubles, up to a maximum', () => {
    const { tell, sent, timers, clock } = bench()
    const waits: number[] = []
    for (let life = 1; life <= limits.restartsMax; life++) {
      tell(ready(1, life))
      tell(exited(1, life))
      const timer = timers.pop()
      waits.push((timer?.at ?? 0) - clock.now)
      clock.now = timer?.at ?? 0
      sent.length = 0
      tell({ type: 'restart-due', node: 1 })
      expect(sent).toEqual([{ to: 'machine 0', message: { type: 'spawn', node: 1 } }])
    }
    expect(waits.slice(0, 4)).toEqual([15, 30, 60, 120])
    expect(Math.max(...waits)).toBeLessThanOrEqual(5_000)
    for (let i = 1; i < waits.length; i++) expect(waits[i]).toBeGreaterThanOrEqual(waits[i - 1] as number)
  })

  it('marks a node that crashes too often as failed, and retries it only rarely until it is up', () => {
    const { tell, sent, timers, clock, view } = bench()
    for (let life = 1; life <= limits.restartsMax + 1; life++) {
      tell(ready(1, life))
      tell(exited(1, life))
    }
    expect(view()).toBe(`1:failed:${limits.restartsMax + 1}`)
    for (let attempt = 0; attempt < 5; attempt++) {
      const due = timers.pop()?.at as number
      expect(due - clock.now).toBeGreaterThanOrEqual(limits.retryMs / 2)
      clock.now = due
      sent.length = 0
      tell({ type: 'restart-due', node: 1 })
      expect(sent).toEqual([{ to: 'machine 0', message: { type: 'spawn', node: 1 } }])
      tell(exited(1, 20 + attempt))
      expect(view()).toContain('1:failed')
    }
    tell(ready(1, 30))
    expect(view()).toBe('1:up:30')
  })

  it('forgets failures that are older than the window', () => {
    const { tell, clock, view } = bench()
    for (let life = 1; life <= limits.restartsMax * 3; life++) {
      tell(ready(1, life))
      tell(exited(1, life))
      clock.now += limits.restartWindowMs / 5
    }
    expect(view()).toContain('1:down')
  })

  it('does not restart a node that was removed', () => {
    const { tell, sent, view } = bench()
    tell(ready(1))
    tell(ready(2))
    tell(exited(1))
    tell({ type: 'node-removed', node: 1 })
    sent.length = 0
    tell({ type: 'restart-due', node: 1 })
    tell({ type: 'node-slow', node: 1, silentMs: 500 })
    expect(sent).toEqual([])
    tell(ready(2, 2))
    expect(view()).toBe('2:up:2')
  })

  it('marks an unresponsive node as slow, and does not restart it', () => {
    const { tell, timers, view } = bench()
    tell(ready(1, 3))
    tell({ type: 'node-slow', node: 1, silentMs: 30_000 })
    expect(view()).toBe('1:slow:3')
    expect(timers).toEqual([])
    tell({ type: 'node-responsive', node: 1 })
    expect(view()).toBe('1:up:3')
  })

  it('does not restart a node that was stopped on purpose', () => {
    const { tell, timers, view } = bench()
    tell(ready(1))
    tell(exited(1, 1, false))
    expect(view()).toBe('1:draining:1')
    expect(timers).toEqual([])
  })

  it('ignores late messages: node-responsive while down, restart-due while up', () => {
    const { tell, sent, view } = bench()
    tell(ready(1))
    tell(exited(1))
    sent.length = 0
    tell({ type: 'node-responsive', node: 1 })
    tell({ type: 'node-slow', node: 1, silentMs: 1 })
    expect(sent).toEqual([])
    tell(ready(1, 2))
    sent.length = 0
    tell({ type: 'restart-due', node: 1 })
    expect(sent).toEqual([])
    tell(ready(2))
    expect(view()).toBe('1:up:2 2:up:1')
  })

  it('marks a node with a full disk as full, even if it is slow, until it restarts', () => {
    const { tell, view } = bench()
    tell(ready(1))
    tell(ready(2))
    tell({ type: 'node-slow', node: 2, silentMs: 300 })
    tell({ type: 'node-full', node: 1 })
    tell({ type: 'node-full', node: 2 })
    tell({ type: 'node-responsive', node: 2 })
    expect(view()).toBe('1:full:1 2:full:1')
    tell(exited(1))
    tell({ type: 'node-full', node: 1 })
    expect(view()).toBe('1:down:1 2:full:1')
    tell(ready(1, 2))
    expect(view()).toBe('1:up:2 2:full:1')
  })
})
