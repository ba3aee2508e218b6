// The round `several-stores`. It ages a directory once. Each cycle then corrupts any subset of the nodes in a
// copy, salvages the copy, and lets the cluster repair it, with kill -9 in up to a third of the cycles.
//
// A cycle fails if a key is absent, outdated or no longer deleted without a stated loss, if a key with a
// surviving copy is not recovered, or if a loss is stated although a replica was left intact.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { acceptLosses } from '../../../dist/owner/operator/accept-losses.js'
import { copyFolder } from '../file-faults.mjs'
import { commonOptions, folder, run, runToEnd, say, Tally } from '../tools.mjs'
import { corruptNodes } from './faults.mjs'
import { clusterOptions, singleStep } from './history.mjs'
import { nodes, Oracle } from './oracle.mjs'
import { salvaged } from './salvaged.mjs'

const ageProgram = new URL('./age-process.mjs', import.meta.url)
const readProgram = new URL('./read-process.mjs', import.meta.url)
const hungMs = 300_000

/** Runs read-process.mjs. It serves many cycles, because a cold start costs more than a repair. */
class Observer {
  async observe(settings) {
    this.process ??= run([process.execPath, fileURLToPath(readProgram)], 'pipe')
    const { child, lines, said } = this.process
    const timer = setTimeout(() => child.kill('SIGKILL'), hungMs)
    child.stdin.write(`${JSON.stringify(settings)}\n`)
    const { value } = await lines.next()
    clearTimeout(timer)
    const report = value && JSON.parse(value)
    if (!report || report.hasCrashed) await this.stop()
    if (!report) throw new Error(`the process exited or hung: ${said.errors}`)
    return report
  }

  async stop() {
    this.process?.child.stdin.end()
    await this.process?.exit
    this.process = undefined
  }
}

const [steady, doomed] = [new Observer(), new Observer()]

/** Returns an early copy of a directory, and the later states that the cycles start from. */
async function age(root) {
  const dir = join(root, 'aging')
  const write = (steps, how) => runToEnd(ageProgram, { ...commonOptions, dir, steps, ...how })
  const keep = (name, lastStep) => {
    copyFolder(dir, join(root, name))
    return { name, path: join(root, name), lastStep, oracle: new Oracle(dir, lastStep) }
  }
  await write([0])
  const older = keep('older', 0).path
  await write([1])
  await write([2, 3], { crashes: true })
  const crashed = keep('crashed', 3)
  await write([])
  const closed = keep('closed', 3)
  await write([], { overflows: true })
  await write([])
  const old = keep('old', 3)
  await write([singleStep])
  return { older, states: [crashed, closed, crashed, keep('single', singleStep), old] }
}

/** Returns the report of the first process that is not killed. */
async function repair(settings, random, counts) {
  const below = (limit) => randomBelow(random, limit)
  for (let left = [1, 1, 2][below(9)] ?? 0; ; left--) {
    const crash = left > 0 ? { renames: 1 + below(9), delayMs: below(2) * below(150) } : undefined
    const report = await (crash === undefined ? steady : doomed).observe({ ...settings, crash })
    if (!report.hasCrashed) return report
    counts.kills++
  }
}

/** Returns the outcome of a cycle, and the violations. */
async function judge(settings, oracle, hasIntactNode, random, counts) {
  const survivors = oracle.survivorsIn(settings.dir)
  const wrong = []
  const expect = (title, found, isStated, rules) => {
    wrong.push(...oracle.violations(title, found, { isStated, ...rules }))
    if (hasIntactNode && oracle.state.some((change) => change.bucket !== 'single' && isStated(change)))
      wrong.push(`${title}: a loss was stated although a replica was intact`)
  }
  const offline = await salvaged(settings.dir)
  expect('salvage', offline.found, offline.isStated, { survivors, isAccepted: true })
  const { isRefused, early, late, listed, lostBuckets, looksHealthy } = await repair(settings, random, counts)
  const isStated = ({ bucket }) => isRefused || lostBuckets.includes(bucket)
  if (!isRefused) {
    expect('gets during the repair', early, isStated)
    expect('gets after the repair', late, isStated, { survivors })
    expect('listings', listed, isStated, { isAccepted: true })
    if (lostBuckets.length > 0 && looksHealthy) wrong.push('verify or the status does not show the loss')
  }
  if (isRefused || (lostBuckets.length > 0 && random() < 0.25)) {
    await acceptLosses({ ...clusterOptions, dir: settings.dir, threads: 0, log: () => {} })
    const accepted = await steady.observe(settings)
    for (const part of ['late', 'listed'])
      expect('after accept-loss', accepted[part], isStated, { survivors, isAccepted: true })
  }
  const outcome = isRefused ? 'refused' : lostBuckets.length > 0 ? 'stated' : 'recovered'
  return { outcome, wrong }
}

export async function severalStores(cycles, { seed: firstSeed }) {
  const tally = new Tally('corruption of several stores, with kill -9 during the repair')
  const root = folder()
  const dir = join(root, 'data')
  const { older, states } = await age(root)
  const counts = { recovered: 0, stated: 0, refused: 0, several: 0, kills: 0 }
  for (let seed = firstSeed; seed < firstSeed + cycles; seed++) {
    const random = seededRandom(seed)
    const { name, path, lastStep, oracle } = states[seed % states.length]
    copyFolder(path, dir)
    const applied = corruptNodes(dir, older, random)
    const title = `seed ${seed} (${name}; ${applied.join('; ')})`
    // Starting threads is most of the cost of a cycle.
    const settings = { threads: seed % 12 === 1 ? undefined : 0, ...commonOptions, dir, lastStep }
    try {
      const { outcome, wrong } = await judge(settings, oracle, applied.length < nodes.length, random, counts)
      if (wrong.length === 0) counts[outcome]++
      else tally.lost.push(title)
      for (const line of wrong) say(`${title}: ${line}`)
    } catch (error) {
      say(`${title}: ${error.message}`)
      tally.strange.push(title)
    }
    tally.cycles++
    tally.written += oracle.state.length
    if (applied.length > 1) counts.several++
    rmSync(dir, { recursive: true })
  }
  await Promise.all([steady.stop(), doomed.stop()])
  tally.words.push(
    `${counts.several} cycles corrupted two or three nodes, and ${counts.kills} repairs were killed`,
    `${counts.recovered} recovered fully, ${counts.stated} stated a loss, ${counts.refused} refused to open`,
  )
  return tally.done()
}
