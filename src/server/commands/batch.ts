// Runs the commands of an EXEC. Single-key commands run concurrently if their keys differ, and in order
// otherwise (key-order.ts). A command with several keys or none runs alone, after all earlier commands and
// before all later ones. Each command therefore sees the effects of the earlier ones.
//
// Invariant: a batch that fails as a whole has changed nothing. To ensure that, writes run one at a time
// until the first one succeeds, and until then a refusal by the cluster aborts the batch. After that, an
// error replaces only its own command's reply.
//
// All commands judge expiry by the time at which the batch started, so no key expires between two of them.

import { RingspunError } from '../../base/errors.js'
import { wall } from '../../runtime/threads/clock.js'
import { CommandWindow, connectionLimits } from '../connection-limits.js'
import { KeyOrder, laneOf, pipelineModeOf, type Ticket } from '../key-order.js'
import { error, isError, type Reply, replyBytes } from '../resp/reply.js'
import type { QueuedCommand, ReplyDraft, Session } from './command.js'
import { CommandError, failureReply, failureText } from './errors.js'

const MiB = 1024 * 1024

/** Once the replies exceed this size, the remaining commands fail. */
export const replyBytesMax = 256 * MiB

export const abortedBy = (text: string): Reply => error(`EXECABORT Transaction discarded because of: ${text}`)

/** Resolves with the replies in command order, or with the error that aborted the batch with no effect. */
export function runBatch(session: Session, queued: readonly QueuedCommand[]): Promise<Reply> {
  session.freeze(wall())
  return new Promise((resolve) => new Batch(session, queued, resolve).advance())
}

interface Running extends Ticket<Running> {
  readonly queued: QueuedCommand
  /** The command's index in the batch. */
  readonly at: number
}

class Batch {
  private readonly database: number
  private readonly keys = new KeyOrder<Running>()
  /** Commands that waited for another one with the same key, and may run now. */
  private readonly ready: Running[] = []
  private readonly replies: Reply[] = []
  /** The index of the next command to admit. */
  private next = 0
  private open = 0
  private readonly window: CommandWindow
  private replyBytes = 0
  private readonly draft: ReplyDraft
  private isWaitingForMemory = false
  /** True if a limit was reached. No command is admitted until usage has dropped to half the limit. */
  private isFull = false
  /** True if the running command must run alone. */
  private isAlone = false
  private hasWritten = false
  /** The refusal that aborts the batch. If several commands are refused, the earliest one counts. */
  private refusal: { readonly at: number; readonly reply: Reply } | undefined
  private isAdvancing = false

  constructor(
    private readonly session: Session,
    private readonly queued: readonly QueuedCommand[],
    private readonly respond: (reply: Reply) => void,
  ) {
    this.database = session.database
    this.window = new CommandWindow(connectionLimits, session.server.cluster)
    this.draft = session.draftReply([])
  }

  /**
   * Runs all commands that are allowed to run. Commands that finish synchronously re-enter this method, which
   * then returns to the outer loop.
   */
  advance(): void {
    if (this.isAdvancing) return
    this.isAdvancing = true
    for (;;) {
      const running = this.ready.pop()
      if (running !== undefined) this.run(running)
      else if (this.mayAdmit()) this.admit()
      else break
    }
    this.isAdvancing = false
    if (this.open === 0 && !this.isWaitingForMemory) this.end()
  }

  private mayAdmit(): boolean {
    const queued = this.queued[this.next]
    if (queued === undefined || this.refusal !== undefined) return false
    if (this.open === 0) return this.hasMemory()
    if (this.isAlone || this.mustRunAlone(queued)) return false
    this.isFull = !this.window.hasRoom(this.open, this.isFull ? 0.5 : 1)
    return !this.isFull && this.hasMemory()
  }

  /**
   * Reserves memory for the replies so far, plus one more. If memory is short, returns false and resumes the
   * batch when it becomes available.
   */
  private hasMemory(): boolean {
    if (this.isWaitingForMemory) return false
    const expected = (this.open + 1) * this.session.server.valueSize.bytes
    const memory = this.draft.reserve(this.replyBytes + expected)
    if (memory === undefined) return true
    this.isWaitingForMemory = true
    void memory.then(() => {
      this.isWaitingForMemory = false
      this.advance()
    })
    return false
  }

  private mustRunAlone(queued: QueuedCommand): boolean {
    return (!this.hasWritten && isWrite(queued)) || !hasOneKey(queued)
  }

  private admit(): void {
    const at = this.next++
    const queued = this.queued[at] as QueuedCommand
    const { command, args } = queued
    const mode = pipelineModeOf(command)
    const running: Running = { queued, at, mode, blockedOn: 0, lane: undefined, moreLanes: undefined }
    this.open++
    this.window.requestBytes += queued.requestBytes
    this.isAlone = this.mustRunAlone(queued)
    if (!this.isAlone) this.keys.enter(running, laneOf(command, args, command.keys?.[0] as number))
    if (running.blockedOn === 0) this.run(running)
  }

  private run(running: Running): void {
    const { command, args } = running.queued
    let result: Reply | Promise<Reply>
    try {
      if (this.replyBytes > replyBytesMax) {
        throw new RingspunError(
          'overloaded',
          `the replies of this transaction exceed ${replyBytesMax} bytes: use fewer commands`,
        )
      }
      const { tracking, server } = this.session
      if (tracking !== undefined) server.tracking.noteRead(this.session, tracking, command, args)
      result = server.commandStats.run(command, this.session, args)
    } catch (failure) {
      this.fail(running, failure)
      return
    }
    if (!(result instanceof Promise)) this.succeed(running, result)
    else {
      result.then(
        (reply) => this.succeed(running, reply),
        (failure) => this.fail(running, failure),
      )
    }
  }

  private succeed(running: Running, reply: Reply): void {
    this.hasWritten ||= isWrite(running.queued)
    this.finish(running, reply)
  }

  private fail(running: Running, failure: unknown): void {
    const { queued, at } = running
    const hadNoEffect = !isWrite(queued) || hasNoEffect(failure)
    if (!this.hasWritten && hadNoEffect && isClusterError(failure)) {
      if (this.refusal === undefined || at < this.refusal.at) {
        this.refusal = { at, reply: abortedBy(failureText(failure, queued.command)) }
      }
    }
    this.hasWritten ||= !hadNoEffect
    this.finish(running, failureReply(failure, queued.command, this.session.server.log))
  }

  private finish(running: Running, reply: Reply): void {
    if (isError(reply)) this.session.server.commandStats.countError(running.queued.command, 'failed')
    const bytes = replyBytes(reply)
    // The transaction runs to its end even if the client has disconnected, but its replies are dropped.
    this.replies[running.at] = this.draft.isAbandoned() ? null : reply
    this.replyBytes += bytes
    this.window.noteReply(bytes)
    this.session.server.valueSize.note(bytes)
    this.open--
    this.window.requestBytes -= running.queued.requestBytes
    this.keys.leave(running, this.ready)
    this.advance()
  }

  private end(): void {
    this.draft.release()
    this.session.freeze(undefined)
    if (this.refusal === undefined) return this.respond(this.replies)
    this.session.select(this.database)
    this.respond(this.refusal.reply)
  }
}

function isWrite({ command }: QueuedCommand): boolean {
  return command.flags.includes('write') || command.flags.includes('admin')
}

function hasOneKey({ command, args }: QueuedCommand): boolean {
  const { keys, order } = command
  if (keys === undefined || (order !== 'read' && order !== 'write')) return false
  const [first, last, step] = keys
  return first + step > (last < 0 ? args.length + last : last)
}

function hasNoEffect(failure: unknown): boolean {
  return (
    failure instanceof CommandError || (failure instanceof RingspunError && failure.outcome === 'refused')
  )
}

/**
 * Whether the error comes from the cluster. Argument errors that Redis also has do not abort the batch, and
 * become their command's reply.
 */
function isClusterError(failure: unknown): failure is RingspunError {
  return failure instanceof RingspunError && failure.code !== 'expiry-invalid'
}
