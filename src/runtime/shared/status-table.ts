// The state and life of every thread, for all threads to read. Each thread has one record in shared memory, beside its row of
// counters. The machine writes state, generation and fence; the thread writes the rest. So each field has one writer at a time.
//
// The fence: all generations up to the fenced one are dead, and other threads ignore what they send. Invariant: a life is fenced
// before its thread is ended, so nothing that it sends while it dies is believed.
//
// When the process of the nodes has ended, the next one fills the table with the greatest numbers (lives-file.ts): no thread is alive then.

import { limits } from '../../base/limits.js'
import { createSharedMemory, loadWord } from '../../base/system/shared-memory.js'
import type { Millis, NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'
import { type CounterName, Counters } from './counters.js'

export type ThreadState = 'none' | 'starting' | 'up' | 'slow' | 'draining' | 'dead' | 'failed' | 'full'

const states: readonly ThreadState[] = [
  'none',
  'starting',
  'up',
  'slow',
  'draining',
  'dead',
  'failed',
  'full',
]

/** Words that other threads decide by: atomics, on a cache line for each thread. */
const stateWord = 0
const generationWord = 1
const fencedWord = 2
const completeWord = 3
const wordsPerThread = 16
/** The number of fenced lives, on a cache line of its own. */
const fencesWord = threadsMax * wordsPerThread
/** Grows after each change of any word. */
const changesWord = fencesWord + 1
/** `awake`, `resting` or `waking`. */
const restWord = fencesWord + 2
const [awake, resting, waking] = [0, 1, 2]
const wordsAll = fencesWord + 16

export const statusTableBytes = wordsAll * 4

export function createStatusTable(): SharedArrayBuffer {
  return createSharedMemory('status table', statusTableBytes)
}

/** A view of the table, for any thread. */
export class StatusTable {
  readonly counters: Counters
  private readonly words: Int32Array

  constructor(memory: SharedArrayBuffer, counters: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, wordsAll)
    this.counters = new Counters(counters)
  }

  /** The number of lives so far. Frames carry its low 16 bits. */
  generation(thread: NodeId): number {
    return Atomics.load(this.words, thread * wordsPerThread + generationWord)
  }

  /** True for the present life of a thread, until it is fenced. */
  isAlive(thread: NodeId, generation: number): boolean {
    const at = thread * wordsPerThread
    return (
      generation > Atomics.load(this.words, at + fencedWord) &&
      generation === Atomics.load(this.words, at + generationWord)
    )
  }

  /** True when this life has been declared dead. */
  isFenced(thread: NodeId, generation: number): boolean {
    return Atomics.load(this.words, thread * wordsPerThread + fencedWord) >= generation
  }

  /** The number of fenced lives. While it is the same, no further life was fenced. */
  fences(): number {
    return loadWord(this.words, fencesWord)
  }

  /** Starts the next life and answers its generation. */
  startLife(thread: NodeId): number {
    const generation = Atomics.add(this.words, thread * wordsPerThread + generationWord, 1) + 1
    this.countChange()
    return generation
  }

  /** Declares this life and all before it dead. A fence never moves back. */
  fence(thread: NodeId, generation: number): void {
    const at = thread * wordsPerThread + fencedWord
    if (Atomics.load(this.words, at) >= generation) return
    Atomics.store(this.words, at, generation)
    Atomics.add(this.words, fencesWord, 1)
    this.countChange()
  }

  state(thread: NodeId): ThreadState {
    return states[Atomics.load(this.words, thread * wordsPerThread + stateWord)] ?? 'none'
  }

  setState(thread: NodeId, state: ThreadState): void {
    Atomics.store(this.words, thread * wordsPerThread + stateWord, states.indexOf(state))
    this.countChange()
  }

  isComplete(thread: NodeId): boolean {
    return Atomics.load(this.words, thread * wordsPerThread + completeWord) === 1
  }

  setComplete(thread: NodeId, complete: boolean): void {
    const value = complete ? 1 : 0
    const before = Atomics.exchange(this.words, thread * wordsPerThread + completeWord, value)
    if (before !== value) this.countChange()
  }

  private countChange(): void {
    Atomics.add(this.words, changesWord, 1)
  }

  /** While it is the same, nothing in the table has changed but the counters. */
  changes(): number {
    return Atomics.load(this.words, changesWord)
  }

  /** True after a minute without writes, but not while nodes are asked: nodes beat, gossip and compare replicas seldom (threads/pulse.ts). */
  get isResting(): boolean {
    return Atomics.load(this.words, restWord) === resting
  }

  set isResting(isResting: boolean) {
    Atomics.store(this.words, restWord, isResting ? resting : waking)
  }

  /** False during a rest, and after it until the nodes have had time to beat. */
  get isAwake(): boolean {
    return Atomics.load(this.words, restWord) === awake
  }

  endWaking(): void {
    Atomics.compareExchange(this.words, restWord, waking, awake)
  }

  /** For a process that does not share this memory. */
  copy(): Int32Array {
    return this.words.slice()
  }

  /** Takes a copy of another process's table. */
  adopt(copy: Int32Array): void {
    this.words.set(copy)
  }

  /** Nodes that are running, or were at the last check, with their lives. */
  runningNodes(): { readonly node: NodeId; readonly generation: number }[] {
    const all: { node: NodeId; generation: number }[] = []
    for (let node = 1; node <= limits.nodesMax; node++) {
      const state = this.state(node)
      const generation = this.generation(node)
      if ((state === 'up' || state === 'slow' || state === 'full') && this.isAlive(node, generation))
        all.push({ node, generation })
    }
    return all
  }

  beat(thread: NodeId, now: Millis): void {
    this.setCounter(thread, 'beat', now)
    this.counters.add(thread, 'beats', 1)
  }

  lastBeat(thread: NodeId): Millis {
    return this.counter(thread, 'beat')
  }

  counter(thread: NodeId, name: CounterName): number {
    return this.counters.get(thread, name)
  }

  /** The greatest value of all nodes. */
  greatest(name: CounterName): number {
    let greatest = 0
    for (let node = 1; node <= limits.nodesMax; node++)
      greatest = Math.max(greatest, this.counter(node, name))
    return greatest
  }

  setCounter(thread: NodeId, name: CounterName, value: number): void {
    this.counters.set(thread, name, value)
  }

  /** The last batch that each node has on disk, by node. */
  sequences(): number[] {
    const all: number[] = []
    for (let node = 1; node <= limits.nodesMax; node++) {
      const sequence = this.counter(node, 'sequence')
      if (sequence > 0) all[node] = sequence
    }
    return all
  }
}
