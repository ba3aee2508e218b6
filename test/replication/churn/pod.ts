// A host that behaves like a container: when its application exits, the holder process is killed with it.

import { type ChildProcess, fork } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { atEndOfFile, endProcess } from '../../support/end-of-file.js'

export interface PodOptions {
  /** The checkout whose build the pod runs. */
  readonly build: string
  readonly name: string
  readonly host: string
  readonly servers: readonly string[]
  readonly dir: string
  readonly shared: boolean
}

export class Pod {
  readonly opened: Promise<Pod>
  private readonly child: ChildProcess
  private readonly calls = new Map<number, { resolve(result: never): void; reject(error: Error): void }>()
  private lastId = 0
  private holder: number | undefined

  constructor(readonly options: PodOptions) {
    const env = {
      ...process.env,
      NODE_COMPILE_CACHE: join(options.dir, '..', 'code-cache'),
      POD: JSON.stringify(options),
    }
    this.child = fork(fileURLToPath(new URL('./application.mjs', import.meta.url)), { env, execArgv: [] })
    atEndOfFile(() => this.kill())
    this.child.on('message', ({ id, result, error }: { id: number; result: never; error?: string }) => {
      if (error === undefined) this.calls.get(id)?.resolve(result)
      else this.calls.get(id)?.reject(new Error(error))
      this.calls.delete(id)
    })
    this.child.once('close', () => {
      for (const { reject } of this.calls.values()) reject(new Error(`${options.host} has exited`))
    })
    this.opened = new Promise((resolve, reject) => this.calls.set(0, { resolve, reject })).then(() => {
      const pidFile = join(options.dir, 'processes', 'pid')
      if (options.shared) this.holder = Number.parseInt(readFileSync(pidFile, 'utf8'), 10)
      return this
    })
  }

  call<R = void>(call: string, ...args: unknown[]): Promise<R> {
    return new Promise((resolve, reject) => {
      const id = ++this.lastId
      this.calls.set(id, { resolve, reject })
      this.child.send({ id, call, args }, (error) => error && reject(error))
    })
  }

  /** Closes the cluster, ends the pod, and returns what `close` reported. */
  async retire(): Promise<{ readonly isUploaded: boolean; readonly isSignedOff: boolean }> {
    const log = (await this.call<string[]>('close')).join('\n')
    await this.kill()
    const isUploaded = !/not uploaded|did not confirm/.test(log)
    return { isUploaded, isSignedOff: isUploaded && !log.includes('has not signed off') }
  }

  async kill(): Promise<void> {
    const { holder } = this
    this.holder = undefined
    // The application goes first, because it would start another holder.
    const ended = endProcess(this.child)
    if (holder !== undefined) process.kill(holder, 'SIGKILL')
    await ended
  }
}
