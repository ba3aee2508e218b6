// A seeded check that no cache invalidation is missed. Three host processes cache the rows of a simulated
// database. In each round, rows change during a fault, and no host may keep an old version afterwards.

import { type ChildProcess, fork } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { jetstreamManager } from '@nats-io/jetstream'
import { expect, onTestFinished, test } from 'vitest'
import { randomBelow, seededRandom, shuffled } from '../../../dist/base/random.js'
import { hasNats, startNats, type TestNats } from '../../adapters/nats-servers.js'
import { type Proxy as Link, startProxy } from '../../replication/hosts/proxy.js'
import { endProcess } from '../../support/end-of-file.js'
import { seeds } from '../../support/runs.js'
import { directory } from '../home/hosts.js'

const rows = 256

class Host {
  readonly link: Link
  private readonly folder = directory()
  private readonly options: object
  private child!: ChildProcess

  constructor(name: string, link: Link, options: object) {
    const home = join(this.folder, 'home.mjs')
    this.link = link
    this.options = { dir: join(this.folder, 'data'), home, ...options }
    const client = pathToFileURL(createRequire(import.meta.url).resolve('@nats-io/transport-node'))
    writeFileSync(
      home,
      `import { writeFileSync } from 'node:fs'
      import { connect } from '${client}'
      import { jetstream } from '${new URL('../../../dist/adapters/jetstream.js', import.meta.url)}'
      writeFileSync(new URL('pid', import.meta.url), String(process.pid))
      const options = { servers: '${link.address}', reconnectTimeWait: 100, maxReconnectAttempts: -1 }
      export const home = jetstream({ name: 'shop', host: '${name}', connect: () => connect(options) })`,
    )
    onTestFinished(() => endProcess(this.child))
  }

  start(): Promise<void> {
    this.child = fork(new URL('host.mjs', import.meta.url), [JSON.stringify(this.options)])
    return this.response()
  }

  call<R>(name: string, argument?: unknown): Promise<R> {
    this.child.send([name, argument])
    return this.response()
  }

  private response<R>(): Promise<R> {
    const { child } = this
    return new Promise((resolve, reject) => {
      const exited = () => reject(new Error('the host has exited'))
      child.once('exit', exited).once('message', (message) => {
        child.off('exit', exited)
        resolve((message as [R])[0])
      })
    })
  }

  /** Kills the process that runs the nodes. A shared cluster replaces its holder by itself. */
  async crash(): Promise<void> {
    const pid = Number(readFileSync(join(this.folder, 'pid'), 'utf8'))
    if (pid !== this.child.pid) return void process.kill(pid, 'SIGKILL')
    await this.kill()
    await this.start()
  }

  kill(): Promise<void> {
    return endProcess(this.child)
  }
}

interface Round {
  readonly nats: TestNats
  readonly sender: Host
  readonly receiver: Host
  /** Changes some rows, and invalidates them on the sender. */
  change(): Promise<void>
}

const faults: Readonly<Record<string, (round: Round) => Promise<void>>> = {
  async 'the sender crashes while the home is down'({ nats, sender, change }) {
    await nats.kill(0)
    await change()
    await sender.crash()
    await nats.restart(0)
  },
  async 'the receiver crashes'({ receiver, change }) {
    await change()
    await Promise.all([receiver.crash(), change()])
  },
  async 'the receiver is stopped'({ receiver, change }) {
    await Promise.all([receiver.call('close'), change()])
    await receiver.kill()
    await change()
    await receiver.start()
  },
  async 'the log overflows while the sender is cut off'({ sender, change }) {
    sender.link.cut()
    await change()
    await sender.call('flood')
    sender.link.reconnect()
  },
  async 'the stream is deleted while the receiver is cut off'({ nats, receiver, change }) {
    receiver.link.cut()
    await change()
    const connection = await nats.connect()
    await (await jetstreamManager(connection)).streams.delete('shop-0')
    await connection.close()
    receiver.link.reconnect()
  },
}

test.skipIf(!hasNats).each(seeds(1, 4))(
  'no host misses an invalidation after outages and restarts, seed %i',
  async (seed) => {
    const random = seededRandom(seed)
    const nats = await startNats()
    const kinds = [
      { nodes: 3, keep: 'restart' },
      { nodes: 1, keep: 'restart' },
      { nodes: 1, shared: { lingerMs: 0 } },
    ]
    const hosts: Host[] = []
    for (const kind of kinds)
      hosts.push(new Host(`host-${hosts.length}`, await startProxy(nats.servers[0] as string), kind))
    await Promise.all(hosts.map((host) => host.start()))
    const onAll = <R>(call: string, argument?: unknown) =>
      Promise.all(hosts.map((host) => host.call<R>(call, argument)))
    for (const [at, host] of hosts.entries()) {
      await host.call('publish', `from ${at}`)
      expect(await onAll('receive')).toEqual(hosts.map(() => `from ${at}`))
    }

    const versions = Array.from({ length: rows }, () => 0)
    const changeOn = async (host: Host) => {
      for (let count = 0; count < 20; count++) {
        const [row, choice] = [randomBelow(random, rows), random()]
        const step = choice < 0.003 ? 1 : choice < 0.1 ? 16 : rows
        for (let at = row % step; at < rows; at += step) versions[at]++
        if (step < rows) await host.call(step === 1 ? 'clear' : 'invalidate', row)
        else await (choice < 0.5 ? host.call('delete', row) : host.call('set', [row, versions[row]]))
      }
    }
    let kept = 0
    for (const [name, fault] of shuffled(Object.entries(faults), random)) {
      await onAll('load', versions)
      const [sender, receiver] = shuffled(hosts, random) as [Host, Host]
      await fault({ nats, sender, receiver, change: () => changeOn(sender) })
      const outdated = async () =>
        (await onAll<(number | null)[]>('read', versions)).flatMap((cached, host) =>
          cached.flatMap((version, row) =>
            version === null || version === versions[row] ? [] : `row ${row} on host ${host}`,
          ),
        )
      await expect.poll(outdated, { timeout: 60_000, interval: 500, message: name }).toEqual([])
      kept += (await receiver.call<unknown[]>('read', versions)).filter((version) => version !== null).length
    }
    // Hosts that emptied their caches after every fault would pass the check above.
    expect(kept).toBeGreaterThan(0)
    await onAll('close')
  },
  300_000,
)
