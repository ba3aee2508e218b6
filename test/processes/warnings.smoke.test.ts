// The log of each process that shares a cluster gets the lines that concern that process.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, type SharedClusterOptions } from '../../dist/index.js'
import { killHolder, nextHolder, options, sharedDirectory } from './members.js'

const common = { ...options, threads: 0, timeout: 60_000 }
const shared = { lingerMs: 0 }

async function open(given: SharedClusterOptions) {
  const lines: string[] = []
  const cluster = await Cluster.open({ ...common, ...given, log: (_level, text) => lines.push(text) })
  onTestFinished(() => cluster.close())
  return { cluster, linesWith: (part: string) => lines.filter((line) => line.includes(part)) }
}

test('a process is warned of an index that another has redefined', async () => {
  const dir = sharedDirectory()
  const old = await open({ dir, shared, conflicts: 'siblings' })
  // Other sharing options give this handle its own attachment, like another process.
  const { cluster, linesWith } = await open({ dir, shared: { ...shared, memory: 'socket' } })
  const declaring = cluster.bucket('orders', { conflicts: 'last-write-wins', indexes: { byRank: ['day'] } })
  await declaring.put('o-1', { day: 1, total: 5 })
  await old.cluster.setBucket('orders', { indexes: { byRank: ['total'] } })
  await expect.poll(() => old.linesWith('changes the index byRank')).toHaveLength(1)
  const late = { index: 'byRank', from: 3 }
  expect(await declaring.count(late)).toBe(0)
  expect(linesWith('byRank')).toEqual([])
  for (let times = 0; times < 2; times++) expect(await cluster.bucket('orders').count(late)).toBe(1)
  expect(linesWith('byRank')).toEqual([expect.stringMatching(/on \["total"], but .* on \["day"]/)])
})

test('a holder that is killed is logged as a warning and counted, but one that shuts down is not', async () => {
  const dir = sharedDirectory()
  const warnings: string[] = []
  const log = (level: string, text: string) =>
    level === 'warn' && text.includes('holder') && warnings.push(text)
  const cluster = await Cluster.open({ ...common, dir, shared: { ...shared, http: 0 }, log })
  onTestFinished(() => cluster.close())
  const crashes = async () => {
    const metrics = await (await fetch(`${cluster.status().dashboard}metrics`)).text()
    return Number(/^ringspun_holder_crashes_total (\d+)$/m.exec(metrics)?.[1])
  }
  const patiently = { timeout: 60_000 }
  await expect.poll(crashes, patiently).toBe(0)
  const killed = await killHolder(dir)
  await expect.poll(crashes, patiently).toBe(1)
  await nextHolder(dir, await killHolder(dir, 'SIGINT'))
  await expect.poll(crashes, patiently).toBe(1)
  await cluster.bucket('orders').put('after', 1)
  expect(warnings).toEqual([expect.stringContaining(`holder process (${killed}) was killed`)])
})

test('with http: 0, the log of each process and the status give the address of the dashboard', async () => {
  const dir = sharedDirectory()
  const given = { dir, shared: { ...shared, http: 0 } }
  const first = await open(given)
  await expect.poll(() => first.cluster.status().dashboard).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/$/)
  const { dashboard } = first.cluster.status()
  const line = `the dashboard is at ${dashboard}`
  expect((await fetch(`${dashboard}metrics`)).status).toBe(200)
  const program = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
  expect((await promisify(execFile)(process.execPath, [program, 'status', '--dir', dir])).stdout).toContain(
    line,
  )

  const second = await open({ dir, shared: { ...given.shared, memory: 'socket' } })
  await expect.poll(() => second.linesWith('dashboard')).toEqual([line])
  const withDefaultLog = `
    import { setTimeout } from 'node:timers/promises'
    import { Cluster } from '${new URL('../../dist/index.js', import.meta.url)}'
    const cluster = await Cluster.open(${JSON.stringify({ ...common, ...given })})
    while (cluster.status().dashboard === undefined) await setTimeout(10)
    await cluster.close()`
  const { stderr } = await promisify(execFile)(process.execPath, [
    '--input-type=module',
    '-e',
    withDefaultLog,
  ])
  expect(stderr).toContain(`ringspun info: ${line}\n`)
  expect(first.linesWith('dashboard')).toEqual([line])
})
