// The errors of queue operations: those that BullMQ's rules forbid, and those that the cluster interrupts.

import { isTemporary, RingspunError } from '../../base/errors.js'

/** Applications recognize BullMQ's errors by these codes and messages. */
const reasons = {
  [-1]: (id: string, command: string) => `Missing key for job ${id}. ${command}`,
  [-2]: (id: string, command: string) => `Missing lock for job ${id}. ${command}`,
  [-3]: (id: string, command: string, state: string) => `Job ${id} is not in the ${state} state. ${command}`,
  [-4]: (id: string, command: string) => `Job ${id} has pending dependencies. ${command}`,
  [-5]: (key: string, command: string) => `Missing key for parent job ${key}. ${command}`,
  [-6]: (id: string, command: string, state: string) =>
    `Lock mismatch for job ${id}. Cmd ${command} from ${state}`,
  [-7]: (key: string, command: string) => `The parent job ${key} cannot be replaced. ${command}`,
  [-8]: (id: string, command: string) =>
    `Job ${id} belongs to a job scheduler and cannot be removed directly. ${command}`,
  [-9]: (id: string, command: string) =>
    `Cannot complete job ${id} because it has at least one failed child. ${command}`,
  [-10]: (_id: string, command: string) =>
    `Cannot create job scheduler iteration - job ID already exists. ${command}`,
  [-11]: (_id: string, command: string) =>
    `Cannot create job scheduler iteration - current and next time slots already have jobs. ${command}`,
}

export class JobError extends Error {
  readonly code: number

  constructor(code: keyof typeof reasons, id: string, command: string, state = 'active') {
    super(reasons[code](id, command, state))
    // BullMQ does not retry a job whose error has this name.
    this.name = code === -9 ? 'UnrecoverableError' : 'JobError'
    this.code = code
  }
}

/**
 * A change to a queue takes several writes. If an outage or a close refuses one of them, earlier ones may
 * have taken effect, so the error keeps its code but becomes indeterminate.
 */
export function rethrowAsPartial(error: unknown): never {
  if (!(error instanceof RingspunError) || error.outcome !== 'refused') throw error
  const { code, message, details } = error
  if (code !== 'closed' && !isTemporary(error)) throw error
  const reason = `the queue operation may have taken effect, but one of its requests failed: ${message}`
  throw Object.assign(new RingspunError(code, reason, details, error), { outcome: 'indeterminate' })
}
