// Controls one host process (host.mjs), which reaches each NATS server through a proxy of its own.

import { type ChildProcess, fork } from 'node:child_process'
import { onTestFinished } from 'vitest'
import { endProcess, folderOfFile } from '../../support/end-of-file.js'
import { type Proxy as Link, startProxy } from '../hosts/proxy.js'

export interface Reply<R> {
  readonly result?: R
  readonly error?: { readonly code: string; readonly outcome: string; readonly message?: string }
}

export class RemoteHost {
  private readonly dir = folderOfFile('ringspun-exact-')
  private readonly pending = new Map<number, (reply: Reply<never>) => void>()
  private child: ChildProcess | undefined
  private isUp = false
  private lastId = 0

  private constructor(
    private readonly host: string,
    readonly links: readonly Link[],
    private readonly skipsSequenceCheck: boolean,
  ) {}

  static async open(
    name: string,
    servers: readonly string[],
    skipsSequenceCheck: boolean,
  ): Promise<RemoteHost> {
    const host = new RemoteHost(name, await Promise.all(servers.map(startProxy)), skipsSequenceCheck)
    onTestFinished(() => host.kill())
    await host.start()
    return host
  }

  async start(): Promise<void> {
    const { host, dir, skipsSequenceCheck } = this
    const settings = { host, dir, skipsSequenceCheck, servers: this.links.map(({ address }) => address) }
    const child = fork(new URL('./host.mjs', import.meta.url), [JSON.stringify(settings)], { execArgv: [] })
    this.child = child
    child.on('message', ({ id, ...reply }: Reply<never> & { id: number }) => {
      this.pending.get(id)?.(reply)
      this.pending.delete(id)
    })
    await new Promise((resolve, reject) => {
      child.once('message', resolve).once('exit', () => reject(new Error(`host ${host} did not start`)))
    })
    this.isUp = true
  }

  async kill(): Promise<void> {
    this.isUp = false
    await endProcess(this.child as ChildProcess)
    for (const resolve of this.pending.values())
      resolve({ error: { code: 'killed', outcome: 'indeterminate' } })
    this.pending.clear()
  }

  call<R>(method: string, ...args: unknown[]): Promise<Reply<R>> {
    return new Promise((resolve) => {
      if (!this.isUp) return void setTimeout(resolve, 200, { error: { code: 'down', outcome: 'refused' } })
      this.pending.set(++this.lastId, resolve)
      this.child?.send({ id: this.lastId, method, args }, () => {})
    })
  }
}
