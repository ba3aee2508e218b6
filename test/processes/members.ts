// Controls the processes that execute a test's commands on a shared cluster, and their holder process.

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import type { SharedClusterOptions } from '../../dist/index.js'
import { temporary, until } from '../runtime/threads/cluster-helpers.js'

const script = fileURLToPath(new URL('./member.mjs', import.meta.url))
const url = new URL('../../dist/ringspun.js', import.meta.url).href

export interface Said {
  readonly result?: unknown
  readonly code?: string
  readonly text?: string
}

interface MemberOptions {
  readonly uid?: number
  readonly gid?: number
  /** The URL from which the process imports ringspun. */
  readonly entry?: string
}

export class Member {
  readonly child: ChildProcess
  private readonly calls = new Map<number, (said: Said) => void>()
  private last = 0
  /** Called with every message that is not a response to a command. */
  onMessage: (message: object) => void = () => {}

  private constructor({ entry = url, ...options }: MemberOptions) {
    this.child = fork(script, [entry], { ...options, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    this.child.on('message', (message: Said & { readonly call?: number }) => {
      if (message.call === undefined) return this.onMessage(message)
      this.calls.get(message.call)?.(message)
      this.calls.delete(message.call)
    })
    onTestFinished(() => void this.child.kill('SIGKILL'))
  }

  static async start(options: MemberOptions = {}): Promise<Member> {
    const member = new Member(options)
    await once(member.child, 'message')
    return member
  }

  say(order: string, what: object = {}): Promise<Said> {
    const call = ++this.last
    const answer = new Promise<Said>((resolve) => this.calls.set(call, resolve))
    this.child.send({ order, call, ...what })
    return answer
  }

  async do(order: string, what: object = {}): Promise<unknown> {
    const { result, code, text } = await this.say(order, what)
    if (code !== undefined)
      throw new Error(`${order} failed in the process with ${code}: ${text}`, { cause: { code } })
    return result
  }

  async kill(): Promise<void> {
    const exit = once(this.child, 'exit')
    this.child.kill('SIGKILL')
    await exit
  }
}

export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    // A process that has exited remains a zombie until its parent reaps it.
    return process.platform !== 'linux' || !readFileSync(`/proc/${pid}/stat`, 'latin1').includes(') Z ')
  } catch {
    return false
  }
}

/** Returns the pid of the directory's holder process, or 0 if there has not been one. */
export function holderOf(dir: string): number {
  const path = join(dir, 'processes', 'pid')
  return existsSync(path) ? Number(readFileSync(path, 'latin1')) : 0
}

/** Waits for a holder other than `previous`, and returns its pid. The pid file may be briefly empty. */
export async function nextHolder(dir: string, previous: number): Promise<number> {
  let pid = 0
  await until('another holder has started', () => {
    pid = holderOf(dir)
    return pid !== 0 && pid !== previous
  })
  return pid
}

/** Kills the holder process, and resolves when it has exited. */
export async function killHolder(dir: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<number> {
  const pid = holderOf(dir)
  process.kill(pid, signal)
  await until('the holder has ended', () => !isRunning(pid))
  return pid
}

/**
 * Kills the holder process, and blocks until `poll` returns a value. This thread therefore cannot spawn
 * another holder before the test has locked the directory.
 */
export function killHolderSync<T>(dir: string, poll: () => T | undefined): T {
  process.kill(holderOf(dir), 'SIGKILL')
  for (const end = Date.now() + 30_000; Date.now() < end;) {
    const result = poll()
    if (result !== undefined) return result
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
  }
  throw new Error('the directory is still locked')
}

export const options = { nodes: 3, partitions: 16, memory: 32 * 1024 * 1024 } as const

/** Creates a directory that is removed when the test finishes, after its holder has been killed. */
export function sharedDirectory(): string {
  const dir = temporary()
  onTestFinished(async () => {
    const pid = holderOf(dir)
    if (pid === 0 || !isRunning(pid)) return
    try {
      process.kill(pid, 'SIGKILL')
    } catch (error) {
      // A holder without clients may exit by itself at any moment.
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
    }
    await until('the holder has ended', () => !isRunning(pid))
  })
  return dir
}

/** Starts processes that all open the same directory at the same time. */
export async function openMembers(count: number, given: Partial<SharedClusterOptions> = {}, entry = url) {
  const dir = given.dir ?? sharedDirectory()
  const members = await Promise.all(Array.from({ length: count }, () => Member.start({ entry })))
  const all = { ...options, dir, shared: { lingerMs: 0 }, ...given }
  await Promise.all(members.map((member) => member.do('open', { options: all })))
  return { dir, members }
}
