// Wakes threads in other processes, which V8's wake-ups (waking.ts) cannot reach. Each thread that shares
// memory with other processes has one pipe, and writing a byte to it wakes that thread's event loop. Three
// words of shared memory identify the pipe, so that any process of the same user can open it.
//
// The pipe is created through the C library, because Node.js must not track the descriptor that the socket
// reads from. It would close the descriptor twice when a worker thread exits, and by the second time the
// number may belong to another node's store.

import { closeSync, constants, fstatSync, openSync, statSync, writeSync } from 'node:fs'
import { Socket } from 'node:net'
import { attempt } from './attempt.js'
import { libc } from './libc.js'

/**
 * A pipe is identified by a process ID, a descriptor, and an inode, because the first two are reused. Process
 * ID 0 means that there is no pipe.
 */
export const pipeWords = 3
const descriptorWord = 1
const fileWord = 2

/** From <fcntl.h>. */
const O_CLOEXEC = 0x8_0000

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
  if (system === undefined || system.pipe(ends, O_CLOEXEC) !== 0)
    throw new Error('a pipe could not be created')
  const [reading, writing] = ends as unknown as [number, number]
  // Use one descriptor for both ends. Without a write end, the socket would reach EOF when the last other
  // process left.
  const flags = constants.O_RDWR | constants.O_NONBLOCK | O_CLOEXEC
  const descriptor = system.open(`/proc/self/fd/${reading}`, flags)
  system.close(reading)
  system.close(writing)
  if (descriptor < 0) throw new Error('the pipe could not be opened')
  const file = fstatSync(descriptor).ino
  const listeners = new Set<() => void>()
  const callback = () => {
    for (const onWake of [...listeners]) onWake()
    return true
  }
  // `onread` avoids the buffer that a stream would allocate for each wake-up.
  const onread = { buffer: Buffer.alloc(64), callback }
  const socket = new Socket({ fd: descriptor, readable: true, writable: false, onread })
  socket.unref()
  return { descriptor, file, socket, listeners }
}

/**
 * Calls `onWake` from the event loop whenever another process wakes this thread, for any reason. Publishes
 * the thread's pipe in the words starting at `at`, and returns a function that stops listening.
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

/** Returns undefined if the process or its file is gone. */
function inodeOf(path: string): number | undefined {
  return attempt(() => statSync(path).ino)
}

interface Writer {
  readonly descriptor: number
  readonly file: number
}

const oneByte = new Uint8Array(1)

/** Wakes threads by writing to their pipes. */
export class PipeWriters {
  /** The open pipes, keyed by the offset of the words that identify them. */
  private readonly writers = new Map<number, Writer>()

  constructor(private readonly words: Int32Array) {}

  /** Wakes the thread whose pipe is identified by the words at `at`, if that thread still exists. */
  wake(at: number): void {
    const known = this.writers.get(at)
    const writer = known?.file === (this.words[at + fileWord] as number) >>> 0 ? known : this.open(at)
    if (writer === undefined) return
    try {
      writeSync(writer.descriptor, oneByte)
    } catch (error) {
      // A full pipe wakes its thread anyway. Any other error means that the thread has exited.
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') this.forget(at)
    }
  }

  private open(at: number): Writer | undefined {
    this.forget(at)
    const { words } = this
    const owner = Atomics.load(words, at)
    const file = (words[at + fileWord] as number) >>> 0
    const path = `/proc/${owner}/fd/${words[at + descriptorWord]}`
    // The descriptor may refer to a different file by now, which must not be touched.
    if (owner === 0 || inodeOf(path) !== file) return undefined
    const descriptor = this.openPath(path)
    if (descriptor === undefined) return undefined
    const writer = { descriptor, file }
    this.writers.set(at, writer)
    if (fstatSync(descriptor).ino === file) return writer
    this.forget(at)
    return undefined
  }

  /** Returns undefined if the thread has exited. */
  private openPath(path: string): number | undefined {
    try {
      return openSync(path, constants.O_WRONLY | constants.O_NONBLOCK)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EMFILE') return undefined
      // A thread that is not woken would wait forever, so close the other pipes and retry.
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
