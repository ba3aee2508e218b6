// Runs the real code of the cache front one memory access at a time, on a memory as weakly ordered as
// arm64's. A call is suspended by throwing, and resumed by replaying the results of its earlier accesses.
//
// A load may return any value that its word has had since the thread's last atomic load. Only an atomic load
// is also ordered after an earlier atomic store. A plain store may stay invisible until the next atomic
// store.

import type { Random } from '../../dist/base/random.js'
import { FrontMemory } from '../../dist/runtime/front/memory.js'

export const suspended = Symbol('suspended')

export class Call<R = unknown> {
  readonly results: unknown[] = []
  replayed = 0
  budget = 0
  /** Whether the call is suspended before its next swap of a slot, which is the most awkward moment. */
  stopsAtSwap = false
  isAtSwap = false
  /** The earliest times at which the next plain load and the next atomic load can take effect. */
  plainFloor: number
  atomicFloor: number
  /** When each word was last accessed. Accesses to one word stay in order. */
  readonly accessedAt = new Map<number, number>()
  readonly buffered = new Map<number, number>()

  constructor(
    readonly run: () => R,
    startedAt: number,
  ) {
    this.plainFloor = startedAt
    this.atomicFloor = startedAt
  }
}

export class WeakMemory extends FrontMemory {
  time = 1
  /** Outside a call, accesses are immediate. */
  private call: Call | undefined
  private readonly current: Int32Array
  /** The earlier values of each word, each with the time at which it was replaced. */
  private readonly history = new Map<number, [until: number, value: number][]>()

  constructor(
    buffer: SharedArrayBuffer,
    private readonly random: Random,
  ) {
    super(buffer)
    this.current = this.words
    const words = new Proxy(this.current, {
      get: (all, name) =>
        name === 'length' ? all.length : this.access(() => this.read(Number(name), false)),
      set: (_, name, value) => this.access(() => this.writePlain(Number(name), value | 0)),
    })
    Object.assign(this, { words })
  }

  /** Continues a call for up to `budget` accesses. */
  resume<R>(call: Call<R>, budget: number, stopsAtSwap: boolean): R | typeof suspended {
    this.call = Object.assign(call, { replayed: 0, budget, stopsAtSwap, isAtSwap: false })
    try {
      const result = call.run()
      this.flush(call)
      return result
    } catch (error) {
      if (error !== suspended) throw error
      return suspended
    } finally {
      this.call = undefined
    }
  }

  private access<R>(run: () => R, isSwap = false): R {
    const { call } = this
    if (call === undefined) return run()
    if (call.replayed < call.results.length) return call.results[call.replayed++] as R
    call.isAtSwap ||= isSwap && call.stopsAtSwap
    if (call.isAtSwap || call.budget-- <= 0) throw suspended
    this.time++
    const result = run()
    call.results[call.replayed++] = result
    return result
  }

  /** An atomic load of state outside the front, such as a lease. */
  observe<R>(run: () => R, isSwap = false): R {
    return this.access(() => {
      if (this.call) this.call.plainFloor = this.call.atomicFloor = this.time
      return run()
    }, isSwap)
  }

  /** An atomic read-modify-write. */
  update<R>(run: () => R, isSwap = false): R {
    return this.observe(() => {
      this.flush(this.call)
      return run()
    }, isSwap)
  }

  flush(call: Call | undefined): void {
    for (const [at, value] of call?.buffered ?? []) this.write(at, value)
    call?.buffered.clear()
  }

  private read(at: number, isAtomic: boolean): number {
    const { call, current } = this
    if (call === undefined) return current[at]
    const floor = Math.max(isAtomic ? call.atomicFloor : call.plainFloor, call.accessedAt.get(at) ?? 0)
    const time = this.random() < 0.5 ? floor : this.time
    call.accessedAt.set(at, time)
    if (isAtomic) call.plainFloor = call.atomicFloor = time
    return call.buffered.get(at) ?? this.history.get(at)?.find(([until]) => until > time)?.[1] ?? current[at]
  }

  private write(at: number, value: number): true {
    if (!this.history.has(at)) this.history.set(at, [])
    this.history.get(at)?.push([this.time, this.current[at]])
    this.current[at] = value
    this.call?.accessedAt.set(at, this.time)
    return true
  }

  private writePlain(at: number, value: number): true {
    const { call } = this
    if (call === undefined || (!call.buffered.has(at) && this.random() < 0.5)) return this.write(at, value)
    call.buffered.set(at, value)
    return true
  }

  override peek(at: number): number {
    return this.load(at)
  }

  override load(at: number): number {
    return this.access(() => this.read(at, true))
  }

  private release(): void {
    this.flush(this.call)
    if (this.call) this.call.atomicFloor = this.time
  }

  override store(at: number, value: number): void {
    this.access(() => {
      this.release()
      this.write(at, value)
    })
  }

  override fence(): void {
    this.access(() => this.release())
  }

  override add(at: number, value: number): number {
    return this.update(() => {
      const before = this.current[at]
      this.write(at, before + value)
      return before
    })
  }

  override swap(at: number, expected: number, value: number): boolean {
    return this.update(() => this.current[at] === expected && this.write(at, value))
  }

  override swapSlot(slot: number, chain: number, version: number, next: number): boolean {
    const isSame = () => this.current[slot] === chain && this.current[slot + 1] === version
    return this.update(() => isSame() && this.write(slot, next) && this.write(slot + 1, version + 1), true)
  }

  override writeBytes(start: number, source: Uint8Array): void {
    const bytes = Buffer.concat([source], Math.ceil(source.length / 4) * 4)
    for (let at = 0; at < bytes.length; at += 4) this.words[(start + at) / 4] = bytes.readInt32LE(at)
  }

  override bytesAt(start: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(Math.ceil(length / 4) * 4)
    for (let at = 0; at < length; at += 4) bytes.writeInt32LE(this.words[(start + at) / 4], at)
    return bytes.subarray(0, length)
  }

  override textAt(start: number, length: number): string {
    return this.bytesAt(start, length).toString('latin1')
  }
}
