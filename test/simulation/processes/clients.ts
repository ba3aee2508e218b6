// The application processes of a run. Each has a slot, in which a new process takes its place after it has
// closed the cluster or was killed. If the cluster is not shared, the first client owns it, and the others
// are threads of the same process.

import type { AnyCluster, ClusterHandle } from '../../../dist/client/api/api.js'
import type { Client, History } from './history.js'
import type { ClientPlan, Plan } from './plan.js'
import type { Program } from './system/library.js'
import type { System } from './system/system.js'
import { type Process, Thread } from './system/thread.js'

export interface Programs {
  readonly current: Program
  readonly previous: Program | undefined
}

const reopenMs = 500
/** The handle that the owning thread of each process passes to its workers. */
const handles = new WeakMap<Process, ClusterHandle>()

/** Opens the cluster in a client's thread. */
export function openAsClient(
  { thread, usesSocket }: Pick<Client, 'thread' | 'usesSocket'>,
  plan: Plan,
): Promise<AnyCluster> {
  const { system, process } = thread
  const { Cluster } = process.program.library
  const log = (level: string, text: string) => system.note(`${thread.name} ${level}: ${text}`)
  // These two workloads open their bucket without naming its mode.
  const hasSiblings = plan.workloads.some((name) => name === 'siblings' || name === 'changing-bucket')
  const mode = hasSiblings && ({ conflicts: 'siblings' } as const)
  const options = { ...mode, ...plan.options, dir: `${system.dir}/data`, log }
  if (plan.isShared) return Cluster.open({ ...options, shared: usesSocket ? { memory: 'socket' } : true })
  if (thread.id > 0) return Cluster.attach(handles.get(process) as ClusterHandle)
  return Cluster.open(options).then((cluster) => {
    handles.set(process, cluster.handle())
    return cluster as unknown as AnyCluster
  })
}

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
    const owner = plan.isShared || slot === 0 ? undefined : this.slots[0]?.thread
    // The owning thread starts its workers once it has opened the cluster.
    if (!plan.isShared && slot > 0 && owner === undefined) return
    const starts = this.starts[slot] ?? 0
    this.starts[slot] = starts + 1
    const previous = startsPrevious === (starts % 2 === 0) ? programs.previous : undefined
    const route = usesSocket ? 'socket' : 'mapped'
    const kind = `${previous === undefined ? '' : 'old-'}${plan.isShared ? route : 'owner'}`
    const thread = owner
      ? new Thread(system, owner.process, owner)
      : system.spawn(kind, previous ?? programs.current)
    const isPrevious = thread.process.program !== programs.current
    const open = async () => {
      const from = system.now
      try {
        const cluster = await openAsClient({ thread, usesSocket }, plan)
        const leftAt = Number.POSITIVE_INFINITY
        const client: Client = { thread, cluster, usesSocket, isPrevious, openedAt: system.now, leftAt }
        this.history.clients.push(client)
        this.slots[slot] = client
        this.onOpen(client)
        if (!plan.isShared && slot === 0)
          for (let other = 1; other < plan.clients.length; other++) this.start(other)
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

  /** Kills the process that owns the nodes, with all of its clients, and starts it again. */
  killOwner(): void {
    const { thread } = this.slots[0] as Client
    for (const [slot, client] of this.slots.entries()) if (client !== undefined) this.leave(slot)
    thread.kill()
    this.start(0)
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
