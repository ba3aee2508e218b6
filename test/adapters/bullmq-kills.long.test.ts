// Kills processes that add and run jobs: individually, together with the holder process, and all at once. No
// job is lost, has two live workers, starts again after completing, or fails.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { killHolder, sharedDirectory } from '../processes/members.js'
import { temporary, until } from '../runtime/threads/cluster-helpers.js'
import { runs } from '../support/runs.js'

const program = fileURLToPath(new URL('./job-process.mjs', import.meta.url))
/** RINGSPUN_RUNS=25 runs 100 rounds of each test, and 100,000 jobs in total. */
const rounds = runs(4)
/**
 * Jobs per round when processes share the cluster. The single-process test runs few, because each of its
 * rounds starts by rebuilding the lists of all retained jobs.
 */
const jobsOfRound = Math.max(10, runs(20))
const timeout = 600_000 + rounds * 30_000

class JobProcesses {
  readonly dir: string
  readonly file: string
  private readonly isShared: boolean
  private readonly read: string[][] = []
  private readonly descriptor: number
  private readBytes = 0
  /** The time at which each process was killed, by pid. */
  readonly killedAt = new Map<string, number>()

  constructor(dir: string, isShared: boolean) {
    this.dir = dir
    this.file = join(temporary(), 'notes')
    this.isShared = isShared
    this.descriptor = openSync(this.file, 'a+')
    onTestFinished(() => closeSync(this.descriptor))
  }

  get notes(): readonly string[][] {
    const bytes = Buffer.alloc(fstatSync(this.descriptor).size - this.readBytes)
    const added = bytes.subarray(0, readSync(this.descriptor, bytes, 0, bytes.length, this.readBytes))
    const whole = added.subarray(0, added.lastIndexOf('\n') + 1)
    this.readBytes += whole.length
    for (const line of whole.toString().split('\n').slice(0, -1)) this.read.push(line.split(' '))
    return this.read
  }

  /** Resolves when `count` new notes satisfy `matches`. */
  async untilNoted(what: string, count: number, matches: (note: string[]) => boolean): Promise<void> {
    let at = this.notes.length
    let left = count
    const areThere = () => {
      for (const { notes } = this; at < notes.length; at++) if (matches(notes[at] as string[])) left--
      return left <= 0
    }
    await until(what, areThere, 120_000)
  }

  untilJobsAreDone(count = 10): Promise<void> {
    return this.untilNoted('jobs are completed', count, ([what]) => what === 'completed')
  }

  async start(role: 'add' | 'work' | 'both' | 'finish'): Promise<ChildProcess> {
    const child = spawn(process.execPath, [program, role, this.dir, this.file, String(this.isShared)], {
      stdio: ['ignore', 'inherit', 'inherit'],
    })
    onTestFinished(() => void child.kill('SIGKILL'))
    await this.untilNoted(
      'the process is open',
      1,
      ([what, pid]) => what === 'open' && pid === `${child.pid}`,
    )
    return child
  }

  async kill(child: ChildProcess): Promise<void> {
    if (child.exitCode !== null || child.signalCode !== null) return
    const exit = once(child, 'exit')
    child.kill('SIGKILL')
    await exit
    this.killedAt.set(String(child.pid), Date.now())
  }

  /** Starts a final process that runs the remaining jobs. */
  async finish(): Promise<void> {
    const child = await this.start('finish')
    const [code] = await once(child, 'exit')
    expect(code).toBe(0)
    const added = this.notes.filter(([what]) => what === 'added')
    process.stdout.write(`${added.length} jobs were added, ${this.killedAt.size} of their processes killed\n`)
  }

  /** The invariant violations that the notes reveal. */
  get faults(): string[] {
    const faults: string[] = []
    const completed = new Set<string>()
    const ended = new Set<string>()
    const kept = new Set<string>()
    const working = new Map<string, string>()
    const children = new Map<string, string[]>()
    for (const [what, id = '', parent = ''] of this.notes)
      if (what === 'child') children.set(parent, [...(children.get(parent) ?? []), id])
    for (const [what, id = '', who = '', at = ''] of this.notes) {
      if (what === 'failed') faults.push(`job ${id} has failed`)
      if (what === 'completed') completed.add(id)
      if (what === 'kept') kept.add(id)
      if (what === 'ended') {
        ended.add(id)
        if (working.get(id) === who) working.delete(id)
      }
      if (what !== 'begun') continue
      if (completed.has(id)) faults.push(`job ${id} was begun again when it was done`)
      const other = working.get(id)
      const isDead =
        other === undefined || (this.killedAt.get(other.split('.')[0] as string) ?? Infinity) <= Number(at)
      if (!isDead) faults.push(`job ${id} had two workers`)
      for (const child of children.get(id) ?? [])
        if (!ended.has(child)) faults.push(`job ${id} was begun before its child ${child}`)
      working.set(id, who)
    }
    for (const [what, id = '', isRemoved] of this.notes) {
      const isDone = completed.has(id) || kept.has(id) || (isRemoved === 'true' && ended.has(id))
      if (what === 'added' && !isDone) faults.push(`job ${id} is lost`)
    }
    return faults
  }
}

const pause = () => new Promise((resolve) => setTimeout(resolve, 300 + Math.random() * 700))

test(
  'jobs survive repeated kills of a single process and its cluster',
  async () => {
    const processes = new JobProcesses(temporary(), false)
    for (let round = 0; round < rounds; round++) {
      const child = await processes.start('both')
      await processes.untilJobsAreDone()
      await pause()
      await processes.kill(child)
    }
    await processes.finish()
    expect(processes.faults).toEqual([])
  },
  timeout,
)

test(
  'jobs survive kills of workers, of the holder, and of all processes at once',
  async () => {
    const processes = new JobProcesses(sharedDirectory(), true)
    const start = () => Promise.all((['add', 'work', 'work'] as const).map((role) => processes.start(role)))
    const killAll = () => Promise.all(members.map((member) => processes.kill(member)))
    let members = await start()
    // It takes four rounds to reach every kind of kill.
    for (let round = 0; round < Math.max(4, rounds); round++) {
      await processes.untilJobsAreDone(jobsOfRound)
      await pause()
      if (round % 4 === 1) await killHolder(processes.dir)
      else if (round % 4 === 3) {
        await Promise.all([killHolder(processes.dir), killAll()])
        members = await start()
      } else {
        const [oldest] = members.splice(1, 1)
        await processes.kill(oldest as ChildProcess)
        members.push(await processes.start('work'))
      }
    }
    await killAll()
    await processes.finish()
    expect(processes.faults).toEqual([])
  },
  timeout,
)
