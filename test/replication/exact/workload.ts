// The calls of the linearizability check, and its verdict. Registers go to the simulation's checker. Counters
// and locks have long histories, which are checked by their own rules.

import type { Random } from '../../../dist/base/random.js'
import { type ExactRequest, isLinearizable } from '../../../dist/lab/sim/exact.js'
import type { Reply } from './remote-host.js'

export interface Caller {
  call<R>(method: string, ...args: unknown[]): Promise<Reply<R>>
}

interface Register {
  readonly key: string
  readonly requests: Set<ExactRequest>
  /** The last value that any host reported. Its context is then used on other hosts. */
  seen?: { readonly id: string; readonly context: string }
}

interface Counter {
  readonly sums: { readonly sum: number; readonly floor: number }[]
  highest: number
  unknown: number
}

/** The checker takes 30 requests per key. The rest are for visits after later faults, and the final read. */
const hotRequestsMax = 22
const requestsMax = 29
const expectedCodes =
  /^(condition-failed|unavailable|expired|deadline|coordinator-lost|home-not-ready|lock-\w+|killed|down)$/

export class Workload {
  readonly errors: Record<string, number> = {}
  readonly tenures: { token: number; from: number; until: number }[] = []
  readonly counters: Record<'add' | 'update', Counter> = {
    add: { sums: [], highest: 0, unknown: 0 },
    update: { sums: [], highest: 0, unknown: 0 },
  }
  /** The number of calls on registers that got a decision, by host. */
  readonly decided = new Map<Caller, number>()
  private readonly registers: Register[] = []
  private readonly hot: Register[] = []
  private moment = 0

  constructor(private readonly random: Random) {}

  get total(): number {
    return [...this.decided.values()].reduce((sum, each) => sum + each, 0)
  }

  private async call<R>(host: Caller, method: string, ...args: unknown[]): Promise<Reply<R>> {
    const reply = await host.call<R>(method, ...args)
    if (reply.error) this.errors[reply.error.code] = (this.errors[reply.error.code] ?? 0) + 1
    if (reply.error && !expectedCodes.test(reply.error.code)) throw new Error(reply.error.message)
    return reply
  }

  private pick(): Register {
    const { random, registers, hot } = this
    const old = registers[Math.floor(random() * registers.length)]
    if (old !== undefined && old.requests.size < requestsMax && random() < 0.15) return old
    const at = Math.floor(random() * 4)
    if ((hot[at]?.requests.size ?? hotRequestsMax) >= hotRequestsMax) {
      hot[at] = { key: `k${registers.length}`, requests: new Set() }
      registers.push(hot[at])
    }
    return hot[at] as Register
  }

  /** Makes one call on a register. Returns true if it got a decision. */
  async register(host: Caller, register = this.pick(), isRead = this.random() < 0.4): Promise<boolean> {
    const { key, requests, seen } = register
    const isDelete = !isRead && this.random() < 0.25
    const draw = isRead ? 1 : this.random()
    const condition = seen && draw < 0.45 ? 'unchanged' : !isDelete && draw < 0.75 ? 'absent' : 'none'
    const begun = ++this.moment
    // An indeterminate write never ends, because its put may still be on its way to the home.
    const ended = Number.POSITIVE_INFINITY
    const request: ExactRequest = {
      isRead,
      isDelete,
      condition,
      expected: seen?.id ?? '',
      id: `v${begun}`,
      begun,
      ended,
      result: 'unknown',
    }
    requests.add(request)
    const how = { none: {}, absent: { condition }, unchanged: { condition, context: seen?.context } }[
      condition
    ]
    const [method, ...args] = isRead ? ['get'] : isDelete ? ['delete', how] : ['put', request.id, how]
    const { result, error } = await this.call<{ value?: string; context?: string }>(
      host,
      method as string,
      key,
      ...args,
    )
    if (error !== undefined && error.code !== 'condition-failed') {
      if (isRead || error.outcome === 'refused') requests.delete(request)
      return false
    }
    request.ended = ++this.moment
    request.result = error === undefined ? 'done' : 'condition-failed'
    if (isRead) request.id = result?.value ?? ''
    if (result?.context !== undefined && !isDelete && request.id !== '')
      register.seen = { id: request.id, context: result.context }
    this.decided.set(host, (this.decided.get(host) ?? 0) + 1)
    return true
  }

  async increment(host: Caller, method: 'add' | 'update'): Promise<boolean> {
    const counter = this.counters[method]
    const floor = counter.highest
    const { result: sum, error } = await this.call<number>(host, method, method)
    if (error?.outcome === 'indeterminate') counter.unknown++
    if (sum === undefined) return false
    counter.sums.push({ sum, floor })
    counter.highest = Math.max(counter.highest, sum)
    return true
  }

  async lock(host: Caller): Promise<void> {
    const { result } = await this.call<Workload['tenures'][0]>(host, 'lock', 'job')
    if (result !== undefined) this.tenures.push(result)
  }

  /** Visits every key once more, so that a lost write shows in its history. */
  async finish(host: Caller): Promise<void> {
    const visits = [
      ...this.registers.map((register) => () => this.register(host, register, true)),
      () => this.increment(host, 'add'),
      () => this.increment(host, 'update'),
    ]
    const persist = async (visit: () => Promise<boolean>) => {
      for (let tries = 0; tries < 20; tries++) if (await visit()) return
      throw new Error(`a key stayed unavailable: ${JSON.stringify(this.errors)}`)
    }
    while (visits.length > 0) await Promise.all(visits.splice(0, 100).map(persist))
  }

  registerProblems(): string[] {
    const wrong = this.registers.filter(({ requests }) => !isLinearizable([...requests]))
    return wrong
      .slice(0, 3)
      .map(({ key, requests }) => `${key} is not linearizable: ${JSON.stringify([...requests])}`)
  }

  problems(): string[] {
    const problems = this.registerProblems()
    for (const [name, { sums, highest, unknown }] of Object.entries(this.counters)) {
      const isLost =
        new Set(sums.map(({ sum }) => sum)).size < sums.length || sums.some(({ sum, floor }) => sum <= floor)
      if (isLost) problems.push(`${name} lost an acknowledged increment`)
      if (highest > sums.length + unknown) problems.push(`${name} applied a refused increment, or one twice`)
    }
    this.tenures.sort((a, b) => a.from - b.from)
    for (const [at, { from, token }] of this.tenures.entries()) {
      const before = this.tenures[at - 1]
      if (before && from < before.until) problems.push(`the lock had two owners at ${from}`)
      if (before && token <= before.token) problems.push(`the fencing token did not grow at ${from}`)
    }
    return problems
  }
}
