// Child processes of the storage tests. They run compiled code, because Node.js only strips types.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'

export function script(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url))
}

/** A child process whose output is collected line by line. */
export class Child {
  readonly lines: string[] = []
  private readonly process: ChildProcess
  private rest = ''
  private ended = false
  private look: () => void = () => {}

  constructor(command: string, args: readonly string[]) {
    this.process = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    this.process.stdout?.setEncoding('utf8').on('data', (chunk: string) => {
      const lines = (this.rest + chunk).split('\n')
      this.rest = lines.pop() as string
      this.lines.push(...lines)
      this.look()
    })
    this.process.on('close', () => {
      this.ended = true
      this.look()
    })
  }

  /** Waits until the child has printed a line that begins with `start`. */
  line(start: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.look = () => {
        if (this.lines.some((line) => line.startsWith(start))) resolve()
        else if (this.ended) reject(new Error(`the child ended before it said ${JSON.stringify(start)}`))
      }
      this.look()
    })
  }

  /** Kills the child with SIGKILL, like the OOM killer, and waits until it has exited. */
  async kill(): Promise<void> {
    const closed = once(this.process, 'close')
    this.process.kill('SIGKILL')
    await closed
  }
}

export const hasStrace = spawnSync('strace', ['-V']).status === 0
