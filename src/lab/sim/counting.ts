// A workload of operations on counters and sets (core/crdt/operation.ts). Some additions have an id, and are
// retried if they fail. At the end, each counter must be at least the sum of the acknowledged additions and
// at most the sum of the attempted ones. Each set must contain the members that were added and not removed.
//
// This checks totals rather than a history. The oracle knows which acknowledged writes the run's faults may
// have destroyed.

import { type Random, randomBelow } from '../../base/random.js'
import { decodeResult, encodeOperation, type Operation, operation } from '../../core/crdt/operation.js'
import { namesOf, numberOfCounter } from '../../core/crdt/read.js'
import type { ClientMessage } from '../../core/protocol/envelope.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import type { Checks } from './checks.js'
import type { Nemesis } from './nemesis.js'
import { fateOf, type WriteAttempt } from './oracle.js'
import type { ExactPlan, SimOperation } from './plan.js'
import type { Sessions } from './sessions.js'

/** One logical change, with all its attempts. */
interface Change {
  readonly key: string
  /** The amount added to a counter, or 0 for a change to a set. */
  readonly amount: number
  readonly member: string
  readonly isRemoval: boolean
  readonly tries: WriteAttempt[]
}

/** The key prefix of the counters in the exact bucket. */
const exactName = 't.exact'
const triesMax = 4

export class Counting {
  readonly keys = new Set<string>()
  private readonly changes: Change[] = []
  /** For each key, the counter values that additions returned while all nodes agreed. */
  private readonly numbers = new Map<string, Set<bigint>>()

  constructor(
    private readonly sessions: Sessions,
    private readonly checks: Checks,
    private readonly nemesis: Nemesis,
    private readonly exact: ExactPlan | undefined,
  ) {}

  act(planned: SimOperation, random: Random): void {
    if (this.exact !== undefined && random() < 0.7) return this.addExactly(planned, random, this.exact)
    const name = `t.${random() < 0.7 ? 'count' : 'set'}${randomBelow(random, 2)}`
    const key = this.sessions.present(name)
    this.keys.add(key)
    if (name.startsWith('t.set')) return this.changeSet(planned, key)
    const amount = 1 + randomBelow(random, 5)
    const id = random() < 0.5 ? `o${planned.index}` : ''
    const wanted = operation('add', [], { amount: BigInt(amount), id })
    const change = { key, amount, member: '', isRemoval: false, tries: [] }
    this.send(planned, change, wanted, id === '' ? 1 : triesMax)
  }

  private addExactly(planned: SimOperation, random: Random, { w, level }: ExactPlan): void {
    const key = this.sessions.present(`${exactName}${randomBelow(random, 2)}`)
    this.keys.add(key)
    const amount = 1 + randomBelow(random, 5)
    const change = { key, amount, member: '', isRemoval: false, tries: [] }
    const wanted = operation('add', [], { amount: BigInt(amount) })
    this.send({ ...planned, w, dw: w, level, isStrict: true }, change, wanted, 1)
  }

  /** Adds a member that no other operation uses, and usually removes it again. */
  private changeSet(planned: SimOperation, key: string): void {
    const member = `m${planned.index}`
    const change = { key, amount: 0, member, isRemoval: false, tries: [] }
    this.send(planned, change, operation('add-members', [Buffer.from(member)]), triesMax, () => {
      if (planned.index % 3 === 0) return
      const removal = { ...change, isRemoval: true, tries: [] }
      this.send(planned, removal, operation('delete-members', [Buffer.from(member)]), 1)
    })
  }

  private send(
    planned: SimOperation,
    change: Change,
    wanted: Operation,
    triesLeft: number,
    done: () => void = () => {},
  ): void {
    const { sessions, checks, nemesis } = this
    const { world } = sessions
    const { key } = change
    if (change.tries.length === 0) this.changes.push(change)
    const { w, dw, level, isStrict, timeoutMs, via } = planned
    const written: WriteAttempt = { key, w, dw, level, at: world.now(), fate: 'open' }
    change.tries.push(written)
    const conflicts = 'last-write-wins'
    const isExact = key.startsWith(exactName)
    const options = {
      exact: isExact,
      conflicts,
      change: 'operation',
      w,
      dw,
      level,
      pw: isStrict ? w : 0,
      timeoutMs,
      via,
    } as const
    const wasFaultFree = nemesis.isCalm
    const request = world.client.put(key, encodeOperation(wanted), options)
    sessions.open.add(request)
    request.onResponse = (response) => {
      sessions.open.delete(request)
      checks.checkResponse(request, response)
      written.fate = fateOf(response)
      sessions.outcomes[written.fate]++
      if (written.fate === 'ok') {
        if (isExact || (wasFaultFree && nemesis.isCalm && change.amount > 0))
          this.checkNumber(key, response, isExact ? change.amount : 1)
        done()
      } else if (triesLeft > 1) {
        world.schedule(50, () => this.send(planned, change, wanted, triesLeft - 1, done))
      }
    }
  }

  /**
   * Two additions never return the same number while there is a single decider. In an exact bucket, each
   * addition has exclusive use of the whole range of numbers that it added.
   */
  private checkNumber(key: string, response: ClientMessage, amount: number): void {
    if (response.type !== 'put-answered' || response.result === undefined) return
    const { count } = decodeResult(response.result)
    const known = this.numbers.get(key) ?? new Set()
    this.numbers.set(key, known)
    for (let number = count; number > count - BigInt(amount); number--) {
      if (known.has(number))
        this.checks.fail('a count is wrong', `${key}: two additions both returned ${number}`)
      known.add(number)
    }
  }

  /** Checks the final value of a key against all its changes. */
  compare(key: string, object: StoredObject | undefined): void {
    const { sessions, checks } = this
    if (sessions.oracle.isCleared(key)) return
    const [live] = object === undefined ? [] : liveSiblings(object, sessions.world.wall())
    const changes = this.changes.filter((change) => change.key === key)
    const isCertain = ({ tries }: Change) => tries.some((written) => sessions.oracle.survives(written))
    const mayBe = ({ tries }: Change) => tries.some(({ fate }) => fate !== 'refused')
    if (!key.startsWith('t.set')) {
      const sum = (these: readonly Change[]) => these.reduce((total, { amount }) => total + amount, 0)
      const found = live === undefined ? 0 : Number(numberOfCounter(live.value))
      const [least, most] = [sum(changes.filter(isCertain)), sum(changes.filter(mayBe))]
      if (found >= least && found <= most) return
      return checks.fail('a count is wrong', `${key} is ${found}, but must be from ${least} to ${most}`)
    }
    const members = new Set(live === undefined ? [] : namesOf(live.value))
    for (const change of changes) {
      const { member, isRemoval } = change
      const removals = changes.filter((each) => each.isRemoval && each.member === member)
      if (!isRemoval && isCertain(change) && !removals.some(mayBe) && !members.has(member))
        checks.fail('a count is wrong', `${key} is missing ${member}`)
    }
    for (const member of members) {
      const added = changes.filter((each) => !each.isRemoval && each.member === member)
      if (!added.some(mayBe))
        checks.fail('a count is wrong', `${key} contains ${member}, which was never added`)
    }
  }
}
