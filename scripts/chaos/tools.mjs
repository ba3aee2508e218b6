// Helpers for all chaos rounds: temporary directories, the successive processes that use them, and the
// results of a round.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

const script = fileURLToPath(new URL('./writer-process.mjs', import.meta.url))
const children = new Set()
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})

export const say = (text) => process.stdout.write(`${text}\n`)
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
export const random = (below) => Math.floor(Math.random() * below)
export const isRoot = process.getuid?.() === 0
export const has = (program) => spawnSync(program, ['--version']).error === undefined

export function folder() {
  const path = mkdtempSync(join(tmpdir(), 'ringspun-chaos-'))
  process.once('exit', () => rmSync(path, { recursive: true, force: true }))
  return path
}

/** Starts a child process that does not outlive this process. */
export function run(args, stdio = ['ignore', 'pipe', 'pipe']) {
  const child = spawn(args[0], args.slice(1), { stdio })
  children.add(child)
  child.once('exit', () => children.delete(child))
  const said = { errors: '' }
  child.stderr?.on('data', (chunk) => {
    said.errors = (said.errors + chunk).slice(-4_000)
  })
  const lines = child.stdout === null ? undefined : createInterface({ input: child.stdout })
  return { child, said, lines: lines?.[Symbol.asyncIterator](), exit: once(child, 'exit') }
}

/** A program that runs for this long is hung. */
const runMsMax = 300_000

/**
 * Runs a program with `settings` as JSON, and returns the JSON that it prints last. The program must then
 * exit normally, or simulate a crash with SIGKILL.
 */
export async function runToEnd(program, settings) {
  const { child, said, lines, exit } = run([
    process.execPath,
    fileURLToPath(program),
    JSON.stringify(settings),
  ])
  const timer = setTimeout(() => child.kill('SIGKILL'), runMsMax)
  let last
  for await (const line of lines) last = line
  const [code, signal] = await exit
  clearTimeout(timer)
  if (child.killed) throw new Error(`the process hung: ${said.errors}`)
  if (last !== undefined && (code === 0 || signal === 'SIGKILL')) return JSON.parse(last)
  throw new Error(`the process exited with ${signal ?? code}: ${said.errors}`)
}

export function must(program, ...args) {
  const done = spawnSync(program, args, { encoding: 'utf8' })
  if (done.status !== 0) throw new Error(`${program} ${args.join(' ')}: ${done.stderr || done.error}`)
  return done.stdout
}

/**
 * Creates a file system of this kind in an image, and mounts it while `use` runs. Returns the result of
 * `use`, or the reason why this machine cannot do that.
 */
export async function onImage(kind, size, use) {
  if (!isRoot) return 'mounting requires root'
  if (!has(`mkfs.${kind}`)) return `mkfs.${kind} is not installed`
  const at = folder()
  const [image, disk] = [join(at, 'image'), join(at, 'disk')]
  mkdirSync(disk)
  must('truncate', '-s', size, image)
  must(`mkfs.${kind}`, '-q', image)
  try {
    must('mount', '-o', 'loop', image, disk)
  } catch (error) {
    return `cannot mount: ${error.message}`
  }
  try {
    return await use(disk, image)
  } finally {
    must('umount', '-l', disk)
  }
}

/** Options of every cluster in this run, from the command line. */
export const commonOptions = { store: 'rocksdb' }
export const quorum = { n: 3, r: 2, w: 2, dw: 1 }
const defaults = { nodes: 3, partitions: 16, memory: 32 * 1024 * 1024, keys: 256, bucket: quorum }

/**
 * A data directory that successive processes use (see writer-process.mjs), and the notes file with their
 * acknowledged writes.
 */
export class Place {
  /** `wrap` is a command that is prefixed to each run. */
  constructor(tally, { dir, settings = {}, wrap = [] } = {}) {
    this.tally = tally
    this.at = folder()
    this.dir = dir ?? join(this.at, 'data')
    this.notes = join(this.at, 'notes')
    this.settings = settings
    this.wrap = wrap
  }

  /** Starts a run, without waiting until the directory is open. */
  launch(settings = {}) {
    const given = JSON.stringify({ ...defaults, ...commonOptions, ...this.settings, ...settings })
    this.life = run([...this.wrap, process.execPath, script, this.dir, this.notes, given])
  }

  /** Returns the next report of the running process. */
  async next() {
    const { value } = await this.life.lines.next()
    if (value === undefined)
      throw new Error(`the writer exited (${await this.life.exit}): ${this.life.said.errors}`)
    return JSON.parse(value)
  }

  /**
   * Starts a run, and waits until it has verified the writes of earlier runs. By default, it then starts
   * writing.
   */
  async begin(settings) {
    this.launch(settings)
    const report = await this.next()
    this.tally.add(report)
    return report
  }

  /** Kills the process, which must not have exited on its own. */
  async end(signal = 'SIGKILL') {
    this.life.child.kill(signal)
    const [code, by] = await this.life.exit
    if (by !== signal) throw new Error(`the writer exited unexpectedly (${code}): ${this.life.said.errors}`)
    this.count()
  }

  /** Runs a process that only reads, and then closes the cluster. */
  async read() {
    await this.begin({ writes: false })
    const [code, by] = await this.life.exit
    if (code !== 0) throw new Error(`the writer failed to close (${code ?? by}): ${this.life.said.errors}`)
  }

  /** Runs the final verification, and adds the acknowledged writes to the results. */
  async last() {
    await this.read()
    this.tally.written += this.count()
  }

  /**
   * Waits until a node has stored copies in batches (src/runtime/batches/), so that the fault hits that path.
   */
  async reachRuns() {
    const until = performance.now() + 60_000
    while (!existsSync(`${this.notes}.runs`) && performance.now() < until) await sleep(5)
  }

  reportRuns() {
    const file = `${this.notes}.runs`
    if (!existsSync(file)) return void this.tally.strange.push('no copy was stored in a run')
    const counts = readFileSync(file, 'latin1').split('\n')
    this.tally.words.push(
      `node 1 stored ${counts.reduce((sum, count) => sum + Number(count), 0)} copies in batches`,
    )
  }

  /** Counts the acknowledged writes of all runs, and compacts the notes to the last number of each key. */
  count() {
    const last = new Map()
    for (const line of existsSync(this.notes) ? readFileSync(this.notes, 'latin1').split('\n') : []) {
      const [key, number] = line.split(' ')
      if (number) last.set(key, Math.max(last.get(key) ?? 0, Number(number)))
    }
    writeFileSync(this.notes, [...last].map(([key, number]) => `${key} ${number}\n`).join(''))
    return [...last.values()].reduce((sum, number) => sum + number, 0)
  }

  /** Waits until the notes have grown by `bytes`. Returns false on a timeout. */
  async progress(bytes, msMax = 120_000) {
    const noted = () => (existsSync(this.notes) ? statSync(this.notes).size : 0)
    const wanted = noted() + bytes
    const until = performance.now() + msMax
    while (noted() < wanted && performance.now() < until) await sleep(5)
    return noted() >= wanted
  }
}

export class Tally {
  cycles = 0
  written = 0
  lost = []
  strange = []
  words = []

  constructor(name, mustBeZero = true) {
    this.name = name
    this.mustBeZero = mustBeZero
  }

  add({ lost, strange }) {
    this.cycles++
    this.lost.push(...lost)
    this.strange.push(...strange)
  }

  done() {
    const isWell = this.strange.length === 0 && (this.lost.length === 0 || !this.mustBeZero)
    const words = this.words.length === 0 ? '' : `; ${this.words.join('; ')}`
    say(
      `${isWell ? 'ok    ' : 'FAILED'} ${this.name}: ${this.cycles} cycles, ${this.written} writes acknowledged,` +
        ` ${this.lost.length} lost, ${this.strange.length} anomalies${words}`,
    )
    if (!isWell) for (const line of [...this.lost, ...this.strange].slice(0, 10)) say(`         ${line}`)
    return isWell
  }
}
