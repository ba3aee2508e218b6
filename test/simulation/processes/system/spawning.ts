// Starts simulated worker threads and holder processes, in place of Piscina and `node:child_process`.

import { EventEmitter } from 'node:events'
import type { NodeTask } from '../../../../dist/runtime/threads/node-task.js'
import { Channel, clone } from './channel.js'
import { currentThread, Thread } from './thread.js'

/** A pool with one worker thread. */
export class Piscina extends EventEmitter {
  readonly threads = [
    Object.assign(new EventEmitter(), { performance: { eventLoopUtilization: () => ({ idle: 0 }) } }),
  ]
  private readonly parent = currentThread()
  private readonly worker = new Thread(this.parent.system, this.parent.process, this.parent)
  private readonly exited: Promise<void>

  constructor() {
    super()
    const { parent, worker } = this
    worker.pause(5 + parent.random() * 40)
    const handle = { hasRef: () => !worker.isDead, toString: () => `the worker ${worker.name}` }
    parent.handles.add(handle)
    this.exited = new Promise((resolve) => {
      const report = () => {
        this.threads[0]?.emit('exit')
        resolve()
      }
      worker.atExit.add(() => parent.post(0.5, report))
    })
  }

  run(task: unknown, { name = 'live' }: { name?: 'live' | 'preload' }): Promise<unknown> {
    const { parent, worker } = this
    const ports: Channel[] = []
    const copy = clone(task, ports)
    for (const port of ports) port.moveTo(worker)
    if (name === 'live') worker.process.nodes.set((task as NodeTask).node, worker)
    return new Promise((resolve, reject) => {
      void this.exited.then(() => reject(new Error('the worker has exited')))
      worker.post(parent.latency(), async () => {
        const result = await worker.process.program.library[name](copy as never)
        parent.post(0.2, () => resolve(result))
      })
    })
  }

  destroy(): Promise<void> {
    this.worker.kill()
    return this.exited
  }

  emitDestroy(): void {}
}

/** Runs the steps of src/processes/holder-program.ts, with the release of the process that spawns it. */
export function spawn(_shell: string, args: readonly string[]): EventEmitter {
  const parent = currentThread()
  const { system } = parent
  const { program } = parent.process
  const [dir = '', options = '', deployment] = args.slice(-3)
  const holder = system.spawn('holder', program)
  const [stdout, output] = Channel.pair(parent, holder)
  holder.process.output = output
  holder.post(20 + parent.random() * 150, async () => {
    program.library.declarePoolOwned()
    try {
      await program.library.holdDirectory(dir, JSON.parse(options), [], deployment)
    } catch (error) {
      system.note(`${holder.name} fails: ${(error as Error).message}`)
    }
    holder.exit()
  })
  const child = Object.assign(new EventEmitter(), { stdout, unref() {} })
  parent.soon(() => child.emit('spawn'))
  return child
}
