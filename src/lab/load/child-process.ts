// Starts a process that the generator controls, and notices when it exits.

import { type ChildProcess, type ForkOptions, fork } from 'node:child_process'
import type { Remote } from 'comlink'
import { RingspunError } from '../../base/errors.js'

export interface Child {
  readonly child: ChildProcess
  /** Rejects when the process has exited, so that a call to it need not wait forever. */
  readonly died: Promise<never>
  stop(): Promise<void>
}

/** `name` says in an error message which process has failed. */
export function startChild(program: URL, name: string, options: ForkOptions = {}): Child {
  // The parent's flags may name a script to evaluate, or an inspector port that is taken.
  const child = fork(program, { serialization: 'advanced', execArgv: [], ...options })
  const died = new Promise<never>((_, reject) => {
    const fail = (reason: string): void => reject(new RingspunError('load-failed', `${name} ${reason}`))
    child.on('error', ({ message }) => fail(`failed: ${message}`))
    child.once('exit', (code, signal) => fail(`exited with ${signal ?? `code ${code}`}`))
  })
  const exited = died.catch(() => {})
  const stop = (): Promise<void> => {
    // The process ignores the other signals.
    child.kill('SIGKILL')
    return exited
  }
  return { child, died, stop }
}

/**
 * Returns the methods of a thread or process, whose calls fail with `died` instead of waiting forever. The
 * caller may ignore a result. `replaced` has the methods whose arguments cannot be sent as they are.
 */
export function whileAlive<T extends object>(
  remote: Remote<T>,
  died: Promise<never>,
  replaced: Partial<T> = {},
): T {
  type Methods = Record<string, (...given: unknown[]) => Promise<unknown>>
  const methodOf =
    (name: string) =>
    (...given: unknown[]) => {
      const response = Promise.race([
        ((name in replaced ? replaced : remote) as Methods)[name]?.(...given),
        died,
      ])
      response.catch(() => {})
      return response
    }
  return new Proxy({} as T, { get: (_, name: string) => (name === 'then' ? undefined : methodOf(name)) })
}
