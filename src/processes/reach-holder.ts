// Finds the holder of a data directory, or begins one, and attaches to it. Any number of processes and threads may do so at the same
// moment: a lock lets one of them begin a holder, and the others wait for its socket.
//
// Invariant: a process begins a holder only when no process has the directory open. It never waits for one that stands still.

import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { type Attachment, type AttachmentOptions, attachOver } from '../client/attach/attachment.js'
import { clearInterval, now, setInterval, setTimeout } from '../runtime/threads/clock.js'
import { isDataDirectoryFree, processesDirectory } from '../storage/data-directory.js'
import { lockFile, unlockFile } from '../storage/file-lock.js'
import { beginHolder, type HolderOptions, holderFailed } from './begin-holder.js'
import { type Answer, type Greeting, lineOf, readLine, refusedBy } from './greeting.js'
import { aloneFolderOf, checkOwner, directoryOf, publishedPipe, withSocketPath } from './holder-folder.js'
import { mappedMemories, obstacleTo } from './mapped-memories.js'
import { SocketPort } from './socket-port.js'

const pollMs: Millis = 15
/** From the beginning of a process until it listens: more than a busy machine needs. */
const beginningMsMax: Millis = 30_000
/** While another process begins a holder. It listens long before its nodes are up, and should have the processors until then. */
const beginningPollMs: Millis = 50
const beginningTriesMax = beginningMsMax / beginningPollMs
/** How long a directory may be locked by a process that does not answer: one that is about to listen, or has just died. */
const lockedMsMax: Millis = 2_000

/** How many holders may end without a word while they open. */
const silentEndsMax = 3

/** How often this process tries to use the holder's memory. After that it does with messages. */
const memoryTriesMax = 2

export interface Meeting {
  readonly dir: string
  /** DIR/processes. */
  readonly folder: string
  readonly lingerMs: Millis
  /** 'socket': this process does not want the holder's memory. */
  readonly memory: 'socket' | undefined
  /** Port of the live page. */
  readonly http: number | undefined
  /** For a holder that this process begins. */
  readonly holderOptions: () => HolderOptions
}

export async function attachToHolder(meeting: Meeting, options: AttachmentOptions): Promise<Attachment> {
  let failures = 0
  for (;;) {
    const port = await reachHolder(failures < memoryTriesMax ? meeting : { ...meeting, memory: 'socket' })
    try {
      return await whileHolder(meeting.folder, attachOver(port, options))
    } catch (error) {
      port.drop()
      const isRefused = error instanceof RingspunError && error.code !== 'closed'
      if (isRefused || failures > memoryTriesMax) throw error
      // Otherwise this holder could not open the directory, or was ended. The process that began it knows why; this one tries with its own
      // options.
      if (port.failure !== undefined || !(error instanceof RingspunError)) failures++
    }
  }
}

async function reachHolder(meeting: Meeting): Promise<SocketPort> {
  const { dir, folder, lingerMs, memory, http, holderOptions } = meeting
  const more = { ...(memory !== undefined && { memory }), ...(http !== undefined && { http }) }
  const wants = { wants: 'attach', lingerMs, ...more } as const
  const find = () => findHolder(dir, folder, wants)
  let silentEnds = 0
  for (let tries = 1; ; tries++) {
    const port =
      (await find()) ??
      (await whileBeginning(folder, tries, async () => {
        const other = await whenFree(dir, find)
        if (other !== undefined) return other
        const opening = beginHolder(folder, dir, holderOptions())
        const hasOpened = await whileHolder(folder, opening).catch(unlessLocked)
        if (!hasOpened && ++silentEnds === silentEndsMax) throw holderFailed(folder)
        return undefined
      }))
    if (port !== undefined) return port
  }
}

/**
 * Another holder was faster: the process that began it has ended, and its lock with it. `whenFree` tells whether that holder answers.
 */
function unlessLocked(error: unknown): true {
  if (error instanceof RingspunError && error.code === 'data-dir-locked') return true
  throw error
}

/** Fails when the holder stands still. */
function whileHolder<T>(folder: string, awaited: Promise<T>): Promise<T> {
  return whileAnswering(folder, () => connectToHolder(folder), awaited)
}

/** Calls `begin` while no other process begins a holder. Undefined when another does, or has: the caller then tries again. */
export async function whileBeginning<R>(
  folder: string,
  tries: number,
  begin: () => Promise<R>,
): Promise<R | undefined> {
  const lock = lockFile(join(folder, 'begin'))
  if (lock === undefined) {
    await pause(beginningPollMs)
    if (tries % beginningTriesMax > 0) return undefined
    const socket = await connectToHolder(folder)
    if (socket === undefined) throw notBegun(folder)
    socket.destroy()
    return undefined
  }
  try {
    return await begin()
  } finally {
    unlockFile(lock)
  }
}

/** Waits until no process has the directory open, or until `find` finds the holder. */
async function whenFree<R>(dir: string, find: () => Promise<R | undefined>): Promise<R | undefined> {
  const until = now() + lockedMsMax
  for (;;) {
    const found = await find()
    if (found !== undefined || isDataDirectoryFree(dir)) return found
    if (now() > until) {
      const reason = `${dir} is open in a process that does not share it`
      throw new RingspunError('data-dir-locked', reason, { dir })
    }
    await pause(pollMs)
  }
}

/** Undefined when no holder listens. Waits for the end of one that is closing. */
export async function findHolder(dir: string, folder: string, wants: Wants): Promise<SocketPort | undefined> {
  const socket = await connectToHolder(folder)
  if (socket === undefined) return undefined
  const answer = await ask(folder, socket, wants)
  if (answer?.state === 'open') {
    const { memory } = answer
    if (memory === undefined || obstacleTo(memory) === undefined)
      return new SocketPort(socket, mappedMemories)
    // Until then this connection keeps the holder from ending.
    return findHolder(dir, folder, { ...wants, memory: 'socket' }).finally(() => socket.destroy())
  }
  if (answer?.state === 'closing') await whileHolder(folder, closed(socket)).finally(() => socket.destroy())
  socket.destroy()
  if (answer?.state === 'refused') throw refusedBy(dir, answer)
  return undefined
}

/**
 * Connects to the process that has the directory open, whether it shares it or not. It answers commands of operators on this socket, in the
 * Redis protocol.
 */
export async function connectToOperator(dir: string): Promise<Socket> {
  checkOwner(dir)
  for (const folder of [processesDirectory(dir), aloneFolderOf(dir)]) {
    const socket = await connectToHolder(folder)
    if (socket === undefined) continue
    const answer = await ask(folder, socket, { wants: 'operate' })
    if (answer?.takesCommands === true) return socket
    socket.destroy()
    if (answer?.state !== 'open') continue
    const reason = `process ${answer.process} has ${dir} open with ringspun ${answer.ringspun}, which takes no commands there`
    throw new RingspunError('server-unreachable', reason, { dir })
  }
  throw new RingspunError('server-unreachable', `no process has ${dir} open`, { dir })
}

/**
 * Shuts down the holder or server that has the directory open, and resolves with its process ID when it has
 * released the directory. Undefined: no process has the directory open.
 */
export async function stopHolder(dir: string): Promise<number | undefined> {
  checkOwner(dir)
  for (const folder of [processesDirectory(dir), aloneFolderOf(dir)]) {
    const socket = await connectToHolder(folder)
    if (socket === undefined) continue
    try {
      const answer = await ask(folder, socket, { wants: 'stop' })
      if (answer === undefined) continue
      if (answer.state !== 'closing') throw refusedBy(dir, answer)
      await whileHolder(folder, closed(socket))
      return answer.process
    } finally {
      socket.destroy()
    }
  }
  return undefined
}

/** Ends a holder that no process uses any more. True: the directory is free. */
export async function endUnusedHolder(dir: string): Promise<boolean> {
  const folder = join(dir, 'processes')
  const socket = await connectToHolder(folder)
  if (socket === undefined) return false
  const answer = await ask(folder, socket, { wants: 'unused' })
  const hasEnded = answer?.state === 'closing'
  if (hasEnded) await whileHolder(folder, closed(socket)).finally(() => socket.destroy())
  socket.destroy()
  return hasEnded
}

async function connectToHolder(folder: string): Promise<Socket | undefined> {
  if (process.platform !== 'win32') return withSocketPath(folder, 'socket', connectTo)
  const pipe = publishedPipe(folder)
  return pipe === undefined ? undefined : connectTo(pipe)
}

function connectTo(path: string): Promise<Socket | undefined> {
  return new Promise((resolve, reject) => {
    const socket = connect(path)
    socket.once('connect', () => {
      socket.on('error', () => {})
      resolve(socket)
    })
    socket.once('error', (error: NodeJS.ErrnoException) => {
      // ECONNRESET: the holder ends at this moment. EAGAIN: too many processes connect.
      if (['ENOENT', 'ECONNREFUSED', 'ECONNRESET', 'EAGAIN'].includes(error.code ?? ''))
        return resolve(undefined)
      const isForeign = error.code === 'EACCES'
      const reason = isForeign
        ? `another user, mostly root, has opened the directory of ${path}: end that process and give all files back to their owner (chown -R)`
        : `${path} does not answer: ${error.message}`
      reject(new RingspunError('data-dir-invalid', reason, { path }, error))
    })
  })
}

function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    if (socket.closed) resolve()
    socket.once('close', () => resolve())
    socket.resume()
  })
}

function pause(ms: Millis): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

// Notices a process that stands still while others wait for it: a holder that listens and does not answer, or a process that does not get
// as far as that. Mostly it was stopped (SIGSTOP, a debugger), or it waits for a disk.
//
// Invariant: time is counted in rounds of this thread's event loop. So a pause of this process is not taken for silence of the other.

const roundMs: Millis = 1_000
/** A holder answers at once, also while it opens or closes the cluster. */
const silentRoundsMax = 10

export type Wants = Pick<Greeting, 'wants' | 'lingerMs' | 'memory' | 'http'>

/** Greets the holder. Undefined: it has ended. Fails when it says nothing. */
async function ask(folder: string, socket: Socket, wants: Wants): Promise<Answer | undefined> {
  socket.write(lineOf(wants))
  let rounds = 0
  const timer = setInterval(() => {
    if (++rounds === silentRoundsMax) socket.destroy()
  }, roundMs)
  const answer = await readLine<Answer>(socket)
  clearInterval(timer)
  if (answer === undefined && rounds >= silentRoundsMax) throw silent(folder)
  return answer
}

/** Waits for something that the holder does. Fails when it stands still. `connect`: undefined when no holder listens. */
async function whileAnswering<T>(
  folder: string,
  connect: () => Promise<Socket | undefined>,
  awaited: Promise<T>,
): Promise<T> {
  let isOver = false
  const end = () => {
    isOver = true
  }
  awaited.then(end, end)
  const watch = async () => {
    for (let rounds = 0; rounds < beginningMsMax / roundMs; rounds++) {
      await new Promise((resolve) => setTimeout(resolve, roundMs).unref())
      if (isOver) return awaited
      const socket = await connect()
      if (socket === undefined) continue
      await ask(folder, socket, { wants: 'answer' })
      socket.destroy()
      rounds = 0
    }
    throw notBegun(folder)
  }
  return Promise.race([awaited, watch()])
}

/** None listens, although a process has begun to open the directory. */
function notBegun(folder: string): RingspunError {
  const dir = dirname(folder)
  const reason = `a process started to open ${dir} for sharing, but is unresponsive`
  return new RingspunError('holder-silent', reason, { dir })
}

function silent(folder: string): RingspunError {
  const dir = directoryOf(folder)
  const holder = Number(readFileSync(join(folder, 'pid'), 'latin1'))
  const who = holder > 0 ? `process ${holder}` : 'a process'
  const reason = `${who} holds the nodes of ${dir}, and does not answer${causeOf(holder)}`
  return new RingspunError('holder-silent', reason, { dir, holder })
}

/** By the letter that Linux has for the state of a process. */
function causeOf(process: number): string {
  let state: string | undefined
  try {
    const line = readFileSync(`/proc/${process}/stat`, 'latin1')
    state = line[line.lastIndexOf(')') + 2]
  } catch {
    return ''
  }
  if (state === 'T' || state === 't') return ': it was stopped'
  return state === 'D' ? ': it waits for a disk' : ': its event loop is blocked'
}
