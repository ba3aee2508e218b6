// The program of an I/O thread (io-threads.ts). It sleeps on a word of shared memory, makes the blocking call
// that is described there, and posts the result.
//
// Invariant: `serveCalls` refers to nothing outside itself. The thread runs its source text, so it loads no
// file, and starts even after the package has been replaced.

export const ioCall = { none: 0, write: 1, fdatasync: 2, fsync: 3 } as const

/** Views of the memory that an I/O thread shares with its parent. */
export interface IoRequest {
  /** One word with an `ioCall`. The parent sets it last, and the thread resets it before it replies. */
  readonly call: Int32Array
  /** The descriptor, and for a write the length and the position. */
  readonly operands: Float64Array
  readonly bytes: Uint8Array
}

/** The number of bytes written, or the properties of an error. The first reply announces the thread. */
export type IoReply = number | { readonly message: string }

function serveCalls(calls: typeof ioCall): void {
  // `require` is missing if the thread has inherited `--input-type=module`.
  const fs = process.getBuiltinModule('node:fs')
  const { parentPort, workerData } = process.getBuiltinModule('node:worker_threads')
  const { call, operands, bytes } = workerData as IoRequest
  let reply: IoReply = 0
  for (;;) {
    parentPort?.postMessage(reply)
    // biome-ignore lint: this function cannot import base/system/waking.ts.
    while (Atomics.load(call, 0) === calls.none) Atomics.wait(call, 0, calls.none)
    const wanted = Atomics.exchange(call, 0, calls.none)
    const file = operands[0] as number
    try {
      reply = 0
      if (wanted === calls.write) reply = fs.writeSync(file, bytes, 0, operands[1], operands[2])
      else if (wanted === calls.fdatasync) fs.fdatasyncSync(file)
      else fs.fsyncSync(file)
    } catch (error) {
      // A cloned Error would lose its `code` and `syscall`.
      reply = { ...(error as Error), message: (error as Error).message }
    }
  }
}

export const ioProgram = `(${serveCalls})(${JSON.stringify(ioCall)})`
