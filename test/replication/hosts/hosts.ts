// Runs the hosts of a scenario, each as a process with its own data directory, and records their acknowledged
// writes. At the end, no acknowledged write may be lost, no deleted value may be back, and all hosts must
// agree.

import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, vi } from 'vitest'
import type { HomeStatus } from '../../../dist/client/api/reports.js'

/** Generous, since the machine may be busy. */
const settleMsMax = 90_000
const script = fileURLToPath(new URL('./host.mjs', import.meta.url))

type Contents = Readonly<Record<string, readonly (readonly [key: string, values: readonly string[]])[]>>
type News = readonly [what: string, bucket: string, key: string, item: string]

interface HostOptions {
  readonly host: string
  readonly servers: readonly string[]
  /** How far the host's clock is ahead, in milliseconds. */
  readonly aheadMs?: number
}

interface Answers {
  start: undefined
  stop: undefined
  contents: Contents
  status: HomeStatus
  putHomed: undefined
  getHomed: string | undefined
  close: undefined
}

/** All the hosts that share one home. */
export class Hosts {
  readonly name = `scene-${randomBytes(6).toString('hex')}`
  readonly news: News[] = []
  readonly logged: string[] = []
  private readonly folder = mkdtempSync(join(tmpdir(), 'ringspun-scene-'))
  private readonly all: Host[] = []

  constructor() {
    onTestFinished(async () => {
      await Promise.all(this.all.map((host) => host.kill()))
      rmSync(this.folder, { recursive: true, force: true })
    })
  }

  /** Starts the hosts concurrently. */
  async open(...given: readonly HostOptions[]): Promise<Host[]> {
    const hosts = given.map((options, at) => {
      const dir = join(this.folder, `${this.all.length + at}`)
      return new Host(this, { aheadMs: 0, name: this.name, dir, ...options })
    })
    this.all.push(...hosts)
    await Promise.all(hosts.map((host) => host.begin()))
    return hosts
  }

  /**
   * Waits until the hosts and the home have converged, and checks their data against the acknowledged writes.
   */
  async settle(...hosts: readonly Host[]): Promise<void> {
    let found: Contents[] = []
    await vi.waitFor(
      async () => {
        for (const host of hosts)
          expect(await host.ask('status'), host.host).toMatchObject({
            connected: true,
            owedKeys: 0,
            behindMs: 0,
          })
        found = await Promise.all(hosts.map((host) => host.ask('contents')))
        for (const each of found) expect(differences(each, found[0] as Contents)).toEqual([])
      },
      { timeout: settleMsMax, interval: 500 },
    )
    this.check(found[0] as Contents)
  }

  private check(contents: Contents): void {
    const values = new Map<string, readonly string[]>()
    for (const [bucket, entries] of Object.entries(contents))
      for (const [key, found] of entries) values.set(`${bucket}/${key}`, found)
    const deleted = new Set<string>()
    const perhaps = new Set<string>()
    for (const [what, bucket, key] of this.news) {
      if (what === 'deleted') deleted.add(`${bucket}/${key}`)
      if (what === 'deleting') perhaps.add(`${bucket}/${key}`)
    }
    const lost: string[] = []
    let acknowledged = 0
    for (const [what, bucket, key, item] of this.news) {
      const name = `${bucket}/${key}`
      if (what !== 'added' && what !== 'put') continue
      acknowledged++
      if (!perhaps.has(name) && !values.get(name)?.includes(item ?? key)) lost.push(`${name} ${item ?? ''}`)
    }
    expect(lost, 'acknowledged writes that are lost').toEqual([])
    expect(
      [...deleted].filter((name) => values.has(name)),
      'deleted values that are back',
    ).toEqual([])
    expect(acknowledged).toBeGreaterThan(100)
    expect(deleted.size).toBeGreaterThan(0)
  }
}

function differences(one: Contents, other: Contents): string[] {
  const textsOf = (contents: Contents) =>
    Object.entries(contents).flatMap(([bucket, entries]) => entries.map((entry) => `${bucket} ${entry}`))
  const [mine, theirs] = [new Set(textsOf(one)), new Set(textsOf(other))]
  const differing = [...mine].filter((text) => !theirs.has(text))
  return [...differing, ...[...theirs].filter((text) => !mine.has(text))].slice(0, 5)
}

export class Host {
  readonly host: string
  private readonly hosts: Hosts
  private readonly options: object
  private child: ChildProcess | undefined
  private readonly open = new Map<number, { resolve(answer: never): void; reject(error: Error): void }>()
  private last = 0
  /** The number of outcomes that the host has reported, including failures. */
  private told = 0
  private hasDeleted = false

  constructor(hosts: Hosts, options: HostOptions & { readonly dir: string; readonly name: string }) {
    this.hosts = hosts
    this.options = options
    this.host = options.host
  }

  /** Spawns the host, and resolves when its cluster is open. */
  begin(): Promise<void> {
    const child = fork(script, [JSON.stringify(this.options)], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    this.child = child
    child.on('message', (message) => this.hear(message as never))
    child.once('exit', () => {
      for (const { reject } of this.open.values()) reject(new Error(`${this.host} has ended`))
      this.open.clear()
    })
    return new Promise((resolve, reject) => this.open.set(0, { resolve, reject }))
  }

  private hear(message: { id?: number; answer?: never; error?: string; news?: News[]; log?: string }): void {
    const { id, answer, error, news = [], log } = message
    this.hosts.news.push(...news)
    this.told += news.length
    this.hasDeleted ||= news.some(([what]) => what === 'deleted')
    if (log !== undefined) this.hosts.logged.push(log)
    if (id === undefined) return
    const asked = this.open.get(id)
    this.open.delete(id)
    if (error === undefined) asked?.resolve(answer as never)
    else asked?.reject(new Error(error))
  }

  ask<A extends keyof Answers>(ask: A, about?: string): Promise<Answers[A]> {
    const id = ++this.last
    return new Promise((resolve, reject) => {
      this.open.set(id, { resolve, reject })
      this.child?.send({ id, ask, about })
    })
  }

  /**
   * Resolves when the host's clients have reported `count` more outcomes, and have deleted at least one key.
   * They list the keys to delete only twice a second, so a fast host can reach `count` without a delete.
   */
  async writes(count: number): Promise<void> {
    const until = this.told + count
    while (this.told < until || !this.hasDeleted) await sleep(10)
  }

  /** Kills the host with SIGKILL. */
  kill(): Promise<void> {
    const { child } = this
    this.child = undefined
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return Promise.resolve()
    return new Promise((resolve) => {
      child.once('exit', () => resolve())
      child.kill('SIGKILL')
    })
  }
}
