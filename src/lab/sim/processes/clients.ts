// The application processes of a run. Each has a slot, in which a new process takes its place after it has
// closed the cluster or was killed.

import type { Client, History } from './history.js'
import type { ClientPlan, Plan } from './plan.js'
import type { Program } from './system/library.js'
import type { System } from './system/system.js'

export interface Programs {
  readonly current: Program
  readonly previous: Program | undefined
}

const reopenMs = 500

export class Clients {
  /** A slot is empty while its process is starting or closing. */
  readonly slots: (Client | undefined)[] = []
  /** The errors of `Cluster.open`, after each of which the process has tried again. */
  readonly failedOpens: { readonly from: number; readonly until: number; readonly text: string }[] = []
  private readonly starts: number[] = []

  constructor(
    private readonly system: System,
    private readonly plan: Plan,
    private readonly programs: Programs,
    private readonly history: History,
    private readonly onOpen: (client: Client) => void,
  ) {}

  get areAllOpen(): boolean {
    return this.plan.clients.every((_, slot) => this.slots[slot] !== undefined)
  }

  start(slot: number): void {
    const { system, plan, programs } = this
    const { usesSocket, isPrevious: startsPrevious } = plan.clients[slot] as ClientPlan
    const starts = this.starts[slot] ?? 0
    this.starts[slot] = starts + 1
    const previous = startsPrevious === (starts % 2 === 0) ? programs.previous : undefined
    const isPrevious = previous !== undefined
    const kind = `${isPrevious ? 'old-' : ''}${usesSocket ? 'socket' : 'mapped'}`
    const thread = system.spawn(kind, previous ?? programs.current)
    const options = {
      ...plan.options,
      dir: `${system.dir}/data`,
      shared: usesSocket ? ({ memory: 'socket' } as const) : true,
      log: (level: string, text: string) => system.note(`${thread.name} ${level}: ${text}`),
    }
    const open = async () => {
      const from = system.now
      try {
        const cluster = await thread.process.program.library.Cluster.open(options)
        const leftAt = Number.POSITIVE_INFINITY
        const client: Client = { thread, cluster, usesSocket, isPrevious, openedAt: system.now, leftAt }
        this.history.clients.push(client)
        this.slots[slot] = client
        this.onOpen(client)
      } catch (error) {
        const text = `${thread.name} cannot open the cluster: ${(error as Error).message}`
        system.note(text)
        this.failedOpens.push({ from, until: system.now, text })
        thread.post(reopenMs, open)
      }
    }
    thread.post(thread.random() * 50, open)
  }

  kill(slot: number): void {
    this.leave(slot).thread.kill()
    this.start(slot)
  }

  /** Closes the cluster without waiting for the calls in flight, and exits. */
  close(slot: number): void {
    const client = this.leave(slot)
    const request = { space: 'cluster', name: 'close', key: '', boundMs: 125_000 }
    client.thread.post(0, async () => {
      await this.history.record(client, request, () => client.cluster.close())
      // The calls that `close` has cut short report their errors first.
      await client.thread.sleep(50)
      client.thread.exit()
      this.start(slot)
    })
  }

  private leave(slot: number): Client {
    const client = this.slots[slot] as Client
    client.leftAt = this.system.now
    this.slots[slot] = undefined
    return client
  }
}
