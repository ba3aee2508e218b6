// Helpers for all benchmarks: closed and open loops, latencies, alternating rounds, ratios, tables and
// directories. The servers and stores for comparison are in bench/stores/.

import { mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { scheduleOf } from '../dist/lab/load/client-settings.js'
import { millisAt, newHistogram, recordMillis } from '../dist/lab/load/measured.js'
import { startMetronome } from '../dist/lab/load/metronome.js'
import { now } from '../dist/runtime/threads/clock.js'

/**
 * Runs `op(i)` for `seconds`, with `inFlight` operations at a time. Returns the throughput, and latencies in
 * microseconds.
 */
export async function measure(op, inFlight, seconds) {
  const latencies = new Float64Array(4_000_000)
  let count = 0
  let next = 0
  const begun = performance.now()
  const end = begun + seconds * 1000
  const worker = async () => {
    for (;;) {
      const from = performance.now()
      if (from >= end) return
      await op(next++)
      latencies[count++ % latencies.length] = performance.now() - from
    }
  }
  await Promise.all(Array.from({ length: inFlight }, worker))
  const elapsed = performance.now() - begun
  // Fill the histogram only afterwards, because recording a value takes 35 nanoseconds.
  const histogram = newHistogram()
  for (const latency of latencies.subarray(0, Math.min(count, latencies.length)))
    recordMillis(histogram, latency)
  return { count, perSecond: (count / elapsed) * 1000, ...percentiles(histogram, 0) }
}

/** Returns percentiles in microseconds. Failed operations count as infinitely slow. */
function percentiles(histogram, failed) {
  const at = (percentile) => millisAt(histogram, failed, percentile) * 1000
  return { p50: at(50), p99: at(99), p999: at(99.9) }
}

/**
 * Returns operations per second, with `inFlight` at a time. It does not read the clock for each operation, so
 * it suits operations of less than a microsecond.
 */
export async function rate(op, inFlight, seconds) {
  const end = performance.now() + seconds * 1000
  const begun = performance.now()
  let next = 0
  const worker = async () => {
    while (performance.now() < end) for (let i = 0; i < 32; i++) await op(next++)
  }
  await Promise.all(Array.from({ length: inFlight }, worker))
  return (next / (performance.now() - begun)) * 1000
}

/** Returns operations per second for a synchronous operation. */
export function rateSync(op, seconds) {
  const begun = performance.now()
  const end = begun + seconds * 1000
  let next = 0
  while (performance.now() < end) for (let i = 0; i < 1000; i++) op(next++)
  return (next / (performance.now() - begun)) * 1000
}

/**
 * Offers `perSecond` operations per second for `seconds`, at random intervals and without waiting for
 * responses, like the load generator's open loop. Latencies are in microseconds, and start when the
 * metronome's thread sends the arrival. Any delay of that thread on a busy machine does not count.
 */
export async function offer(ask, perSecond, seconds, seed) {
  const settings = {
    seed,
    clients: 1,
    arrivals: { rate: perSecond },
    durationMs: seconds * 1000,
    warmUpMs: 0,
  }
  const schedule = scheduleOf(settings, 0)
  const metronome = await startMetronome(settings)
  const [port] = metronome.ports
  const histogram = newHistogram()
  const startAt = now()
  let [asked, ended, failed] = [0, 0, 0]
  await new Promise((resolve) => {
    const endOne = () => {
      ended++
      if (ended === asked && schedule.next === Number.POSITIVE_INFINITY) resolve()
    }
    const askOne = (sentAt) => {
      ask(asked++).then(
        () => {
          recordMillis(histogram, now() - sentAt)
          endOne()
        },
        () => {
          failed++
          endOne()
        },
      )
    }
    port.on('message', (sentAt) => {
      for (; startAt + schedule.next <= sentAt; schedule.advance()) askOne(sentAt)
    })
    metronome.start({ startAt, fromMs: 0, untilMs: settings.durationMs, warmUpMs: 0 })
  })
  const served = (asked / (now() - startAt)) * 1000
  await metronome.end()
  return { perSecond: served, failed, ...percentiles(histogram, failed) }
}

/**
 * Runs all contestants in turn, several times, so that other load on the machine affects them alike. Each has
 * a `run` function, which returns its throughput or an object with `perSecond`. The result has the median of
 * the rounds, the slowest and the fastest, and all rounds in order. The first `warmUp` rounds are not
 * counted: they compile code, touch new pages and open connections.
 */
export async function alternate(contestants, rounds, warmUp = 0) {
  const all = contestants.map(() => [])
  for (let round = 0; round < warmUp; round++) for (const { run } of contestants) await run()
  for (let round = 0; round < rounds; round++) {
    for (const [at, { run }] of contestants.entries()) {
      const found = await run()
      all[at].push(typeof found === 'number' ? { perSecond: found } : found)
    }
  }
  return contestants.map(({ run: _run, ...rest }, at) => {
    const rates = all[at].map(({ perSecond }) => perSecond)
    const medians = Object.fromEntries(
      Object.keys(all[at][0]).map((key) => [key, median(all[at].map((each) => each[key]))]),
    )
    return { ...rest, ...medians, slowest: Math.min(...rates), fastest: Math.max(...rates), rounds: all[at] }
  })
}

/**
 * Returns the median, minimum and maximum ratio of `one` to `other`, comparing them round by round. `key:
 * 'p999'` compares latencies.
 */
export function ratio(one, other, key = 'perSecond') {
  const each = one.rounds.map((round, at) => round[key] / other.rounds[at][key])
  return { median: median(each), least: Math.min(...each), most: Math.max(...each) }
}

export function ratioText(found) {
  if (found === undefined) return ''
  const digits = found.median >= 10 ? 0 : 2
  return `${found.median.toFixed(digits)} (${found.least.toFixed(digits)}-${found.most.toFixed(digits)})`
}

export function median(values) {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[sorted.length >> 1]
}

export function chunksOf(items, length) {
  return Array.from({ length: Math.ceil(items.length / length) }, (_, at) =>
    items.slice(at * length, (at + 1) * length),
  )
}

/**
 * Flushes the writes that a contestant acknowledged from memory, so that the next contestant does not pay for
 * them.
 */
export function flushed(cluster) {
  return cluster.admin.flush()
}

/**
 * Adds the CPU time per operation, in microseconds, to the result of `work`. It covers this process and those
 * in `pids`. Both the CPU time and the throughput include `settle`. CPU time is much less sensitive to other
 * load on the machine than throughput is.
 */
export async function priced(work, pids = [], settle = undefined) {
  const before = processorMicros(pids)
  const begun = performance.now()
  const found = await work()
  const rates = typeof found === 'number' ? { perSecond: found } : found
  const count = rates.count ?? (rates.perSecond * (performance.now() - begun)) / 1000
  const settlingAt = performance.now()
  await settle?.()
  const perSecond = count / (count / rates.perSecond + (performance.now() - settlingAt) / 1000)
  return { ...rates, perSecond, cpu: (processorMicros(pids) - before) / count }
}

/**
 * Returns the CPU time of this process and the given ones, in microseconds. It reads the scheduler's
 * nanoseconds, because the ticks that `priced` reads are too coarse for a short run. Linux only.
 */
export function scheduledMicros(pids) {
  return [process.pid, ...pids].reduce((sum, pid) => sum + liveThreadsMicros(pid), 0)
}

/** Like `scheduledMicros`, but includes this process's finished threads, and all finished children. */
export function familyMicros(pids) {
  const { user, system } = process.cpuUsage()
  const children = [process.pid, ...pids].reduce((sum, pid) => sum + tickMicros(pid).children, 0)
  return pids.reduce((sum, pid) => sum + liveThreadsMicros(pid), user + system + children)
}

function liveThreadsMicros(pid) {
  const nanosOf = (task) => Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'latin1'), 10)
  return readdirSync(`/proc/${pid}/task`).reduce((sum, task) => sum + nanosOf(task) / 1000, 0)
}

/** Returns the CPU time of a process, and of its finished children, in which Redis rewrites its log. */
function tickMicros(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ')
  const [user, system, childUser, childSystem] = fields.slice(11, 15).map((ticks) => Number(ticks) * 10_000)
  return { own: user + system, children: childUser + childSystem }
}

function processorMicros(pids) {
  const { user, system } = process.cpuUsage()
  return pids.map(tickMicros).reduce((sum, { own, children }) => sum + own + children, user + system)
}

/**
 * Returns the CPU time of each thread of this process in milliseconds, by thread ID, or undefined if it is
 * not available.
 */
export function threadTimes() {
  try {
    const times = new Map()
    for (const task of readdirSync('/proc/self/task')) {
      const fields = readFileSync(`/proc/self/task/${task}/stat`, 'utf8').split(') ')[1].split(' ')
      times.set(task, (Number(fields[11]) + Number(fields[12])) * 10)
    }
    return times
  } catch {
    return undefined
  }
}

/** Returns `[thread ID, CPU microseconds per operation]` pairs, from two results of `threadTimes`. */
export function threadCosts(before, after, count) {
  return [...after].map(([task, ms]) => [task, (1000 * (ms - (before.get(task) ?? 0))) / count])
}

/** Splits the result of `threadCosts` between the application's thread and all others. */
export function clientAndOthers(costs) {
  const total = { client: 0, others: 0 }
  for (const [task, micros] of costs) total[Number(task) === process.pid ? 'client' : 'others'] += micros
  return total
}

export function table(rows) {
  const titles = Object.keys(rows[0])
  const text = rows.map((row) => titles.map((title) => cell(row[title])))
  const widths = titles.map((title, i) => Math.max(title.length, ...text.map((line) => line[i].length)))
  const line = (cells) =>
    cells.map((value, i) => (i < 2 ? value.padEnd(widths[i]) : value.padStart(widths[i]))).join('  ')
  console.log([line(titles), line(widths.map((width) => '-'.repeat(width))), ...text.map(line)].join('\n'))
}

function cell(value) {
  if (typeof value === 'string') return value
  if (value >= 100) return Math.round(value).toLocaleString('en')
  return value.toFixed(2)
}

export function temporaryDirectory(parent = tmpdir()) {
  const dir = mkdtempSync(join(parent, 'ringspun-bench-'))
  return { dir, remove: () => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }) }
}

/**
 * Creates a directory on a disk for benchmarks of fsync, and prints its file system. It is in `parent`
 * (`--dir`) if given. Otherwise it is in the temporary directory, or in the working directory if the former
 * is in memory.
 */
export function diskDirectory(parent) {
  const isMemory = (where) => ['tmpfs', 'ramfs'].includes(fileSystemOf(where)?.type)
  const chosen = parent ?? (isMemory(tmpdir()) ? process.cwd() : tmpdir())
  const fileSystem = fileSystemOf(chosen)
  const name =
    fileSystem === undefined ? 'an unknown file system' : `${fileSystem.type} on ${fileSystem.device}`
  console.log(`files are on ${name}${isMemory(chosen) ? ': NOT A DISK, fsync costs nothing there' : ''}\n`)
  return { ...temporaryDirectory(chosen), fileSystem: name }
}

/**
 * Returns the file system of the longest mount point above the path, or undefined if the system does not
 * report it.
 */
function fileSystemOf(path) {
  try {
    const real = realpathSync(path)
    const mounts = readFileSync('/proc/self/mounts', 'utf8').trim().split('\n')
    return mounts
      .map((line) => line.split(' '))
      .map(([device, at, type]) => ({ device, at, type }))
      .filter(({ at }) => real === at || real.startsWith(at.endsWith('/') ? at : `${at}/`))
      .sort((a, b) => a.at.length - b.at.length)
      .at(-1)
  } catch {
    return undefined
  }
}
