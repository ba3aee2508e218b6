// A seeded search for stale, wrong and lost cache entries. It runs the modules of src/runtime/front/ on a
// weakly ordered memory (weak-memory.ts). Threads are stopped for long periods and killed at any access,
// nodes are wiped, the ring changes, and the holder is replaced while its clients still write. A log holds
// two records, and three keys share two slots, two of them with the same hash.
//
// Leases, object buffers, messages, the transfer of a partition and decoded values are modelled.

import { type Random, seededRandom } from '../../dist/base/random.js'
import { KeyWords } from '../../dist/core/ring/key-words.js'
import type { Ring } from '../../dist/core/ring/ring.js'
import { bypassed, FrontClient, inFront } from '../../dist/runtime/front/client.js'
import { FrontDrain } from '../../dist/runtime/front/drain.js'
import { beginTerm } from '../../dist/runtime/front/handover.js'
import { unlockLogsOf } from '../../dist/runtime/front/logs.js'
import { createFront } from '../../dist/runtime/front/memory.js'
import { absent, copied } from '../../dist/storage/buffer/reader.js'
import { Call, suspended, WeakMemory } from './weak-memory.js'

type Kind = 'get' | 'set' | 'delete' | 'fill'
type Stored = { readonly value: string | undefined }
type ObjectBuffer = Map<string, Stored>

interface Operation {
  readonly kind: Kind
  readonly key: KeyWords
  readonly start: number
  end: number
  leasedAt: number
}

interface Thread {
  readonly number: number
  readonly isNode?: boolean
  task?: { readonly call: Call; readonly done: (result: never) => void }
  stoppedUntil?: number
  isWaiting?: boolean
  ring?: Ring
}

interface Client extends Thread {
  holder: Holder
  front: FrontClient
  buffers: ObjectBuffer[]
  lastRead?: Stored
  decoded: Map<KeyWords, Stored & { era: number; version?: number; object?: Stored }>
}

interface Node extends Thread {
  drain: FrontDrain
}

interface Holder {
  isReady: boolean
  /** Set by a successor whose nodes already run, before it attaches its first client. */
  isFenced?: boolean
  readonly leases: Map<KeyWords, Operation>
}

/** The probabilities of a seed's events. */
export type Rates = Record<
  'kill' | 'stop' | 'stopAtSwap' | 'ring' | 'handover' | 'wipe' | 'message' | 'drain',
  number
>

const turns = 600
const allKeys = [5, 5, 0x9000_0000].map((hash, at) => {
  const key = new KeyWords('@loads')
  key.pack(String(at))
  return Object.assign(key, { hash })
})

function ringOf(epoch: number, primary: number, isChanging: boolean): Ring {
  const owners = Uint16Array.of(primary)
  const change = isChanging ? { owners, moved: Uint8Array.of(0), copies: 1 } : undefined
  return { epoch, partitions: 1, copies: 1, nodes: [1, 2], owners, change } as unknown as Ring
}

/** Returns a function that restores the objects' fields, so that a call can be replayed. */
function snapshotOf(objects: object[]): () => void {
  const copyOf = (object: object) =>
    Object.fromEntries(
      Object.entries(object).map(([name, field]) => [name, Array.isArray(field) ? [...field] : field]),
    )
  const saved = objects.map(copyOf)
  return () => {
    for (const [at, object] of objects.entries()) Object.assign(object, copyOf(saved[at]))
  }
}

export class FrontModel {
  fault: string | undefined
  hits = 0
  private readonly random: Random
  private readonly memory: WeakMemory
  private readonly rates: Rates
  private readonly keys: KeyWords[]
  private readonly kinds: Kind[]
  private readonly clients = [0, 1, 2].map((number) => ({ number }) as Client)
  private readonly nodes = [1, 2].map((number) => ({ number, isNode: true }) as Node)
  private readonly successor: Thread = { number: 0 }
  private holder: Holder = { isReady: true, leases: new Map() }
  private readonly predecessors: Holder[] = []
  private ring = ringOf(1, 1, false)
  /** Incremented by each new ring and each new object buffer. From then on, entries may be missing. */
  private era = 0
  /** The node that has the partition's objects. */
  private owner = 1
  private readonly buffers: ObjectBuffer[] = [new Map(), new Map(), new Map()]
  private messages: { operation: Operation; value?: string; done: (value?: string) => void }[] = []
  private readonly written = new Map<string, Operation>()
  private readonly changes: Operation[] = []

  constructor(seed: number, rates: Partial<Rates> = {}) {
    this.random = seededRandom(seed)
    this.memory = new WeakMemory(createFront({ partitions: 1, slots: 2, logs: 4, logUnits: 2 }), this.random)
    // Each seed has its own mixture, so that rare combinations are common in some.
    this.rates = {
      kill: this.pick([0, 0, 0.003, 0.02]),
      stop: this.pick([0.01, 0.04, 0.1]),
      stopAtSwap: this.pick([0, 0.1, 0.4]),
      ring: this.pick([0, 0, 0.01, 0.05]),
      handover: this.pick([0, 0, 0.01]),
      wipe: this.pick([0, 0, 0, 0.01]),
      message: this.pick([0, 0, 0.3, 1]),
      drain: this.pick([0.1, 1, 1]),
      ...rates,
    }
    this.keys = allKeys.slice(0, this.pick([1, 2, 3, 3]))
    this.kinds = this.pick<Kind[]>([
      ['set', 'delete', 'fill', 'get', 'get'],
      ['set', 'set', 'get'],
      ['delete', 'fill', 'fill', 'get', 'get'],
      ['delete', 'fill', 'get', 'get', 'get', 'get'],
    ])
    for (const client of this.clients) this.attach(client)
    for (const node of this.nodes) this.boot(node)
  }

  run(): this {
    const threads = [...this.clients, ...this.nodes, this.successor]
    for (let turn = 0; turn < turns && this.fault === undefined; turn++) {
      this.memory.time++
      if (this.holder.isReady) this.disturb()
      const thread = this.pick(threads)
      if ((thread.stoppedUntil ?? 0) > turn || thread.isWaiting || (thread.isNode && !this.holder.isReady))
        continue
      if (thread.task === undefined && thread.isNode) this.startTurn(thread as Node)
      else if (thread.task === undefined && thread !== this.successor) this.startCall(thread as Client)
      this.advance(thread, turn)
    }
    return this
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random() * choices.length)]
  }

  private happens(event: keyof Rates): boolean {
    return this.random() < this.rates[event]
  }

  private begin<R>(
    thread: Thread,
    state: object[],
    run: () => R,
    done: (result: R) => void = () => {},
  ): void {
    const restore = snapshotOf(state)
    const replay = () => {
      restore()
      return run()
    }
    thread.task = { call: new Call(replay, this.memory.time), done }
  }

  private advance(thread: Thread, turn: number): void {
    if (thread.task === undefined) return
    const { call, done } = thread.task
    const isClient = !thread.isNode && thread !== this.successor
    const budget = Math.ceil(this.random() * this.pick([2, 12, 30, 60, 400]))
    const result = this.memory.resume(call, budget, isClient && this.happens('stopAtSwap'))
    if (call.results.length > 5_000) this.fault = 'a call does not end'
    if (result !== suspended) {
      thread.task = undefined
      done(result as never)
    } else if (thread === this.successor) return
    else if (this.happens('kill')) this.kill(thread)
    else if (call.isAtSwap || this.happens('stop'))
      thread.stoppedUntil = turn + this.random() * this.pick([30, 100, 300])
  }

  private kill(thread: Thread): void {
    this.memory.time++
    this.memory.flush(thread.task?.call)
    thread.task = undefined
    if (thread.isNode) this.boot(thread as Node)
    else if ((thread as Client).holder === this.holder) {
      unlockLogsOf(this.memory, thread.number)
      this.attach(thread as Client)
    }
  }

  private disturb(): void {
    const { ring, owner } = this
    if (ring.change === undefined ? this.happens('ring') : owner !== ring.owners[0] && this.random() < 0.1) {
      this.ring = ringOf(ring.epoch + 1, owner, ring.change === undefined)
      this.era++
    } else if (this.happens('wipe')) {
      this.kill(this.nodes[owner - 1])
      this.buffers[owner] = new Map()
      this.era++
    } else if (this.happens('handover')) {
      const holder = { isReady: false, leases: new Map() }
      this.predecessors.push(this.holder)
      this.holder = holder
      this.messages = []
      for (const client of this.clients) client.isWaiting = false
      for (const node of this.nodes) this.kill(node)
      this.begin(
        this.successor,
        [],
        () => beginTerm(this.memory),
        () => Object.assign(holder, { isReady: true }),
      )
    }
  }

  private attach(client: Client): void {
    const { memory, holder } = this
    for (const earlier of this.predecessors.splice(0)) earlier.isFenced = true
    const isSettled = () => client.ring === this.ring && !this.ring.change && !holder.isFenced
    const view = {
      settledRing: () => memory.observe(() => (isSettled() ? this.ring : undefined)),
      isCut: () => false,
      hasCurrentBuffer: (node: number) => memory.observe(() => client.buffers[node] === this.buffers[node]),
      readBuffer: (key: KeyWords, node: number) => {
        client.lastRead = memory.observe(() => client.buffers[node].get(key.text))
        return client.lastRead?.value === undefined ? absent : copied
      },
    }
    const front = new FrontClient(view, { memory, thread: client.number, wake: () => {} })
    Object.assign(client, { holder, front, ring: this.ring, buffers: [...this.buffers], decoded: new Map() })
  }

  private startCall(client: Client): void {
    if (client.holder !== this.holder && this.holder.isReady && this.random() < 0.7) this.attach(client)
    if (this.random() < 0.6) client.ring = this.ring
    if (this.random() < 0.2) client.buffers = [...this.buffers]
    const never = Number.POSITIVE_INFINITY
    const [kind, key] = [this.pick(this.kinds), this.pick(this.keys)]
    const operation = { kind, key, start: this.memory.time, end: never, leasedAt: never }
    if (kind === 'get') this.startRead(client, operation)
    else this.startWrite(client, operation)
  }

  private startRead(client: Client, operation: Operation): void {
    const { key } = operation
    const { front, decoded } = client
    const { slots } = front
    const { era, owner } = this
    const slot = slots.slotOf(key.hash)
    const known = client.holder.isFenced ? undefined : decoded.get(key)
    const isCurrent = () =>
      known?.object === undefined
        ? slots.versionOf(slot) === known?.version
        : !slots.mayHave(slot, key.hash) &&
          this.memory.observe(() => this.buffers[owner].get(key.text)) === known.object
    const read = () => {
      if (known?.era === era && isCurrent()) return known
      const found = front.read(key)
      if (found === undefined || found === bypassed) return undefined
      if (found === absent) return { era, value: undefined }
      if (found !== inFront) return { era, value: client.lastRead?.value, object: client.lastRead }
      return { era, value: slots.found.toString('latin1', 0, slots.foundLength), version: slots.foundVersion }
    }
    this.begin(client, [], read, (result) => {
      if (result === undefined)
        return this.send(client, operation, undefined, (value) => this.check(operation, value))
      if (result.value !== undefined && this.random() < 0.5) decoded.set(key, result)
      this.check(operation, result.value)
    })
  }

  private startWrite(client: Client, operation: Operation): void {
    const { memory } = this
    const { kind, key } = operation
    const { front } = client
    const { leases } = client.holder
    const value =
      kind === 'delete'
        ? undefined
        : String(this.written.size)
            .padStart(4, '0')
            .repeat(this.pick([2, 2, 7]))
    if (value !== undefined) this.written.set(value, operation)
    const write = (mayWrite: () => boolean) =>
      front.write(key, value === undefined ? undefined : Buffer.from(value), 0, mayWrite)
    const state = [front['logs']]
    if (kind === 'fill') {
      this.begin(client, state, () => {
        memory.update(() => leases.set(key, Object.assign(operation, { leasedAt: memory.time })))
        write(() => memory.observe(() => leases.get(key) === operation))
      })
      return
    }
    this.changes.push(operation)
    const isMessage = this.happens('message')
    const skipsMissing = kind === 'delete' && this.random() < 0.3
    const change = () => {
      memory.update(() => leases.delete(key))
      if (isMessage) return false
      if (skipsMissing) front.touch(key.hash)
      return (skipsMissing && front.read(key) === absent) || write(() => true) === 'stored'
    }
    const end = () => Object.assign(operation, { end: ++memory.time })
    this.begin(client, state, change, (isDone) => (isDone ? end() : this.send(client, operation, value, end)))
  }

  private send(
    client: Client,
    operation: Operation,
    value: string | undefined,
    then: (value?: string) => void,
  ): void {
    if (client.holder !== this.holder) return
    client.isWaiting = true
    const done = (found?: string) => {
      client.isWaiting = false
      then(found)
    }
    this.messages.push({ operation, value, done })
  }

  private put(node: number, key: string, value: string | undefined): undefined {
    this.memory.update(() => this.buffers[node].set(key, { value }))
  }

  private boot(node: Node): void {
    node.ring = undefined
    node.drain = new FrontDrain(this.memory, {
      node: node.number,
      sink: {
        store: ({ key, value }) => this.put(node.number, key, value && Buffer.from(value).toString('latin1')),
        discard: ({ key }) => this.put(node.number, key, undefined),
      },
      wake: () => {},
      dispatch: () => {},
    })
  }

  private startTurn(node: Node): void {
    const { drain, number } = node
    const { ring, buffers } = this
    const [message] = this.owner === number && this.random() < 0.7 ? this.messages : []
    if (node.ring === undefined || (node.ring !== ring && this.random() < 0.3))
      this.begin(
        node,
        [drain],
        () => drain.ringChanged(ring),
        () => Object.assign(node, { ring }),
      )
    else if (
      this.owner === number &&
      ring.owners[0] === number &&
      ring.change &&
      this.nodes.every((each) => each.ring === ring)
    ) {
      this.owner = 3 - number
      buffers[this.owner].clear()
      for (const [key, object] of buffers[number]) buffers[this.owner].set(key, object)
    } else if (message !== undefined) {
      const { kind, key } = message.operation
      const handle = () => {
        drain.settle(key.text, key.hash)
        if (kind !== 'get') return this.put(number, key.text, message.value)
        return this.memory.observe(() => buffers[number].get(key.text)?.value)
      }
      this.begin(node, [drain], handle, (value) => this.messages.shift()?.done(value))
    } else if (this.happens('drain')) {
      const now = this.memory.time * 1_000
      this.begin(node, [drain], () => drain.pump(now))
    }
  }

  private check({ key, start }: Operation, value: string | undefined): void {
    const changes = this.changes.filter((change) => change.key === key)
    const done = changes.filter(({ end }) => end < start)
    if (value === undefined) {
      const set = done.findLast(({ kind }) => kind === 'set')
      if (set && this.era === 0 && !changes.some(({ kind, end }) => kind === 'delete' && end >= set.start))
        this.fault = 'a set is lost'
      return
    }
    this.hits++
    const write = this.written.get(value)
    if (write?.key !== key) this.fault = 'a hit has a wrong value'
    // A load is outdated by a change that starts after it has its lease, and a set by one after its end.
    else if (done.some((change) => change.start > Math.min(write.leasedAt, write.end)))
      this.fault = `a hit has a stale ${write.kind}`
  }
}
