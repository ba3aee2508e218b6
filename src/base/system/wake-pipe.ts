// Wakes threads of other processes, which V8's wake-ups (waking.ts) do not reach. Each thread that shares memory with other processes has one
// pipe; a byte in it wakes the event loop. Three words of shared memory name the pipe, so that any process of the user can open it.
//
// Node must not know the descriptor that a socket reads from: at the end of a worker thread it would close the number twice, and the second
// time the number may belong to the store of another node. So the pipe is made by the C library.

import { closeSync, constants, fstatSync, openSync, statSync, writeSync } from 'node:fs'
import { Socket } from 'node:net'
import { libc } from './libc.js'

/** Process, descriptor, and the file's number, since the first two are used again. Process 0: no pipe. */
export const pipeWords = 3
const descriptorWord = 1
const fileWord = 2

/** Of <fcntl.h>. */
const closeOnExec = 0x8_0000

interface OwnPipe {
  readonly descriptor: number
  readonly file: number
  readonly socket: Socket
  readonly listeners: Set<() => void>
}

let own: OwnPipe | undefined

function openOwn(): OwnPipe {
  const system = libc()
  const ends = new Int32Array(2)
  if (system === undefined || system.pipe(ends, closeOnExec) !== 0)
    throw new Error('a pipe could not be created')
  const [reading, writing] = ends as unknown as [number, number]
  // One descriptor for both ends: without a writing end, the socket would end when the last other process leaves.
  const flags = constants.O_RDWR | constants.O_NONBLOCK | closeOnExec
  const descriptor = system.open(`/proc/self/fd/${reading}`, flags)
  system.close(reading)
  system.close(writing)
  if (descriptor < 0) throw new Error('no pipe can be opened')
  const file = fstatSync(descriptor).ino
  const listeners = new Set<() => void>()
  const callback = () => {
    for (const onWake of [...listeners]) onWake()
    return true
  }
  // The types of Node 20 lack `onread` here. It saves the buffer that a stream would allocate for each wake-up.
  const options = {
    fd: descriptor,
    readable: true,
    writable: false,
    onread: { buffer: Buffer.alloc(64), callback },
  }
  const socket = new Socket(options)
  socket.unref()
  return { descriptor, file, socket, listeners }
}

/**
 * Has the event loop call `onWake` each time that another process wakes this thread, for whatever reason. Names the thread's pipe in the words
 * from `at` on. The function that it returns ends the calls.
 */
export function listenForWakes(words: Int32Array, at: number, onWake: () => void): () => void {
  own ??= openOwn()
  const { descriptor, file, listeners, socket } = own
  listeners.add(onWake)
  words[at + descriptorWord] = descriptor
  words[at + fileWord] = file
  Atomics.store(words, at, process.pid)
  return () => {
    if (!listeners.delete(onWake) || listeners.size > 0) return
    own = undefined
    socket.destroy()
  }
}

/** Undefined when the process or its file is gone. */
function inodeOf(path: string): number | undefined {
  try {
    return statSync(path).ino
  } catch {
    return undefined
  }
}

interface Writer {
  readonly descriptor: number
  readonly file: number
}

const oneByte = new Uint8Array(1)

/** Wakes threads by their pipes. */
export class PipeWriters {
  private readonly words: Int32Array
  /** By the place of the words that name the pipe. */
  private readonly writers = new Map<number, Writer>()

  constructor(words: Int32Array) {
    this.words = words
  }

  /** Wakes the thread whose pipe is named from `at` on, if it is still there. */
  wake(at: number): void {
    const known = this.writers.get(at)
    const writer = known?.file === (this.words[at + fileWord] as number) >>> 0 ? known : this.open(at)
    if (writer === undefined) return
    try {
      writeSync(writer.descriptor, oneByte)
    } catch (error) {
      // A full pipe wakes its thread anyway. Otherwise the thread has ended.
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') this.forget(at)
    }
  }

  private open(at: number): Writer | undefined {
    this.forget(at)
    const { words } = this
    const owner = Atomics.load(words, at)
    const file = (words[at + fileWord] as number) >>> 0
    const path = `/proc/${owner}/fd/${words[at + descriptorWord]}`
    // The number may belong to another file by now, which must not be touched.
    if (owner === 0 || inodeOf(path) !== file) return undefined
    const descriptor = this.openPath(path)
    if (descriptor === undefined) return undefined
    const writer = { descriptor, file }
    this.writers.set(at, writer)
    if (fstatSync(descriptor).ino === file) return writer
    this.forget(at)
    return undefined
  }

  /** Undefined when the thread has ended. */
  private openPath(path: string): number | undefined {
    try {
      return openSync(path, constants.O_WRONLY | constants.O_NONBLOCK)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EMFILE') return undefined
      // A thread that is not woken would wait for ever.
      if (this.writers.size === 0) throw error
      this.close()
      return this.openPath(path)
    }
  }

  private forget(at: number): void {
    const known = this.writers.get(at)
    if (known === undefined) return
    this.writers.delete(at)
    closeSync(known.descriptor)
  }

  close(): void {
    for (const at of [...this.writers.keys()]) this.forget(at)
  }
}
