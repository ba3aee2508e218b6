// Runs a long job on a separate thread, which streams chunks of bytes back to the caller. When CPU is scarce,
// the thread yields to request handling (`nice`).
//
//     caller --'next'--> thread         caller <--piece | result | failure-- thread
//
// Invariant: the thread is at most one chunk ahead of its caller, and exits when the caller stops.

import { MessageChannel } from 'node:worker_threads'
import { type ErrorCode, type ErrorDetails, RingspunError } from '../../base/errors.js'
import type { MessagePort } from './rendezvous.js'
import { createPool, destroyPool, transferring } from './thread-pool.js'

type Reply<R> =
  | { readonly piece: Uint8Array }
  | { readonly result: R }
  | { readonly code: ErrorCode | undefined; readonly reason: string; readonly details: ErrorDetails }

/**
 * When CPU is scarce, a normal thread gets three times as much CPU time as this one. With a higher value, the
 * job would never finish on a busy machine. On systems other than Linux, niceness applies to the whole
 * process and would slow down the application.
 */
const niceIncrement = process.platform === 'linux' ? 5 : 0

/**
 * Runs `work`, an export of the program, and yields its chunks. `work` receives `input` with a `port` added,
 * and calls `sendChunks`. If it closes the port, the cluster was closed.
 */
export async function* receiveChunks<R>(
  program: () => URL,
  work: string,
  input: object,
): AsyncGenerator<Buffer, R> {
  // Without a name, Piscina looks for a default export, with an `import()` that needs `eval`.
  const pool = createPool(program, { name: work, niceIncrement })
  const { port1: port, port2 } = new MessageChannel()
  const running = pool.run({ ...input, port: port2 }, transferring([port2]))
  const isLost = running.then(() => new Promise<never>(() => {}))
  isLost.catch(() => {})
  const isClosed = new Promise<never>((_, reject) =>
    port.once('close', () =>
      reject(new RingspunError('closed', 'the cluster was closed before the background task finished')),
    ),
  )
  isClosed.catch(() => {})
  try {
    for (;;) {
      const replied = new Promise<Reply<R>>((resolve) => port.once('message', resolve))
      port.postMessage('next')
      const reply = await Promise.race([replied, isLost, isClosed])
      if ('result' in reply) return reply.result
      if (!('piece' in reply)) throw errorOf(reply)
      const { buffer, byteOffset, length } = reply.piece
      yield Buffer.from(buffer, byteOffset, length)
    }
  } finally {
    port.close()
    running.then(
      () => destroyPool(pool),
      () => destroyPool(pool),
    )
  }
}

function errorOf({ code, reason, details }: Extract<Reply<never>, { readonly reason: string }>): Error {
  return code === undefined ? new Error(reason) : new RingspunError(code, reason, details)
}

/** The worker's side: sends one chunk per request, until none are left or the caller closes the port. */
export async function sendChunks<R>(port: MessagePort, pieces: AsyncGenerator<Uint8Array, R>): Promise<void> {
  const closed = new Promise<false>((resolve) => port.once('close', () => resolve(false)))
  for (;;) {
    const prepared = pieces.next().then(
      ({ done, value }): Reply<R> => (done === true ? { result: value } : { piece: value }),
      ({ code, message, details }: RingspunError): Reply<R> => ({ code, reason: message, details }),
    )
    const isAsked = await Promise.race([new Promise((resolve) => port.once('message', resolve)), closed])
    if (isAsked === false) return void (await pieces.return(undefined as R))
    const reply = await prepared
    const piece = 'piece' in reply ? reply.piece : undefined
    const isWhole = piece !== undefined && piece.length === piece.buffer.byteLength
    port.postMessage(reply, isWhole ? [piece.buffer as ArrayBuffer] : [])
    if (piece === undefined) return
  }
}
