// Helpers for the command-line tests: running the process, checking its output, and a minimal Redis protocol
// client. Processes are killed when their test finishes.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import RedisParser from 'redis-parser'
import { expect, onTestFinished } from 'vitest'
import { isWindows } from '../support/platform.js'

export { temporary } from '../runtime/threads/cluster-helpers.js'

export const command = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

export interface Ended {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

/** Runs the command and waits for it to exit. */
export function ringspun(...args: readonly string[]): Ended {
  return ringspunWithin(120_000, ...args)
}

/** Like `ringspun`, with a custom timeout for long-running commands. */
export function ringspunWithin(timeout: number, ...args: readonly string[]): Ended {
  const options = { encoding: 'utf8', timeout } as const
  const { status, stdout, stderr, error } = spawnSync(process.execPath, [command, ...args], options)
  if (error?.code === 'ETIMEDOUT')
    throw new Error(`timed out after ${timeout} ms: ringspun ${args.join(' ')}\n${stderr}`)
  return { status, stdout, stderr }
}

export interface Serving {
  readonly child: ChildProcess
  readonly host: string
  readonly port: number
  readonly nodes: number
  readonly pid: number
  readonly stdout: () => string
  readonly stderr: () => string
  /** Sends a signal, and returns the exit status and output. */
  end(signal: NodeJS.Signals): Promise<Ended>
}

const readyLine = /^ringspun ready resp=([^ ]+):(\d+) nodes=(\d+) pid=(\d+)(?: [a-z]+=.*)?\n/

/** Starts a server on a free port. Rejects with its standard error if it exits instead. */
export async function serve(...args: readonly string[]): Promise<Serving> {
  const child = spawn(process.execPath, [command, 'serve', '--port', '0', ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  onTestFinished(() => {
    child.kill('SIGKILL')
  })
  let stdout = ''
  let stderr = ''
  const exit = once(child, 'close')
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text
  })
  const ready = await new Promise<RegExpExecArray>((resolve, reject) => {
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text
      const found = readyLine.exec(stdout)
      if (found !== null) resolve(found)
    })
    void exit.then(([status]) => reject(new Error(`ended with ${status}: ${stderr}`)))
  })
  const [, host, port, nodes, pid] = ready as unknown as [string, string, string, string, string]
  return {
    child,
    host,
    port: Number(port),
    nodes: Number(nodes),
    pid: Number(pid),
    stdout: () => stdout,
    stderr: () => stderr,
    end: async (signal) => {
      // Windows has no signals, so a graceful shutdown takes the `stop` command there.
      if (isWindows && signal !== 'SIGKILL')
        ringspun('stop', '--dir', args[args.indexOf('--dir') + 1] as string)
      else child.kill(signal)
      const [status] = (await exit) as [number | null]
      return { status, stdout, stderr }
    },
  }
}

/** A Redis protocol connection. Any number of commands can be pipelined, and replies arrive in order. */
export class Connection {
  private readonly socket: Socket
  private readonly waiting: { resolve: (reply: unknown) => void; reject: (error: Error) => void }[] = []

  private constructor(socket: Socket) {
    this.socket = socket
    const take = () => this.waiting.shift()
    const parser = new RedisParser({
      returnReply: (reply: unknown) => take()?.resolve(reply),
      returnError: (error: Error) => take()?.reject(error),
      returnFatalError: (error: Error) => take()?.reject(error),
    })
    socket.on('data', (chunk) => parser.execute(chunk))
    const closed = () => {
      for (const { reject } of this.waiting.splice(0)) reject(new Error('the connection was closed'))
    }
    socket.on('close', closed)
    socket.on('error', closed)
  }

  static async open(at: number | string): Promise<Connection> {
    const socket = typeof at === 'string' ? connect(at) : connect({ host: '127.0.0.1', port: at })
    await once(socket, 'connect')
    onTestFinished(() => {
      socket.destroy()
    })
    return new Connection(socket)
  }

  say(...parts: readonly string[]): Promise<unknown> {
    const bulk = parts.map((part) => `$${Buffer.byteLength(part)}\r\n${part}\r\n`)
    return new Promise((resolve, reject) => {
      if (this.socket.destroyed) return reject(new Error('the connection was closed'))
      this.waiting.push({ resolve, reject })
      this.socket.write(`*${parts.length}\r\n${bulk.join('')}`)
    })
  }
}

/** Asserts this exit code, an empty standard output, and an error message without a stack trace. */
export function expectRefused(ended: Ended, status: number, sentence: string | RegExp): void {
  expect({ status: ended.status, stdout: ended.stdout }).toEqual({ status, stdout: '' })
  expect(ended.stderr).toMatch(sentence)
  expect(ended.stderr).toMatch(/^ringspun: /m)
  expect(ended.stderr).not.toMatch(/^\s+at /m)
}
