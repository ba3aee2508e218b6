// `ringspun check`, `ringspun salvage` and `ringspun export --skip-corrupt` on intact and corrupt
// directories. The chaos round `several-stores` tests the same merge with random faults.

import { createHash } from 'node:crypto'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { framesOfBackup, linesOf } from '../../dist/cli/data/export.js'
import { checkBackup } from '../../dist/cli/recovery/backup-file.js'
import { Cluster } from '../../dist/index.js'
import { salvageDirectory } from '../../dist/owner/operator/salvage/salvage.js'
import { readPacked, unpack } from '../fixtures/packed-directory.js'
import { expectRefused, ringspun, serve, temporary } from './helpers.js'

const options = { nodes: 3, partitions: 1, threads: 0, log: () => {} }
const patient = { timeout: 60_000 }
const keys = Array.from({ length: 100 }, (_, at) => `k${String(at).padStart(2, '0')}`)
const textOf = (key: string) => `<${key}>${'.'.repeat(600)}`
const intact = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
afterAll(() => rmSync(intact, { recursive: true }))

beforeAll(async () => {
  const cluster = await Cluster.open({ ...options, dir: intact, w: 3, conflicts: 'last-write-wins' })
  const users = cluster.bucket('users')
  await users.put('cleared', 1, patient)
  await users.clear(patient)
  await users.putMany(
    [...keys, 'deleted'].map((key) => [key, textOf(key)]),
    patient,
  )
  await users.delete('deleted', patient)
  await users.put('expired', 1, { ...patient, ttl: 1 })
  await cluster.bucket('dropped').put('key', 1, patient)
  await cluster.admin.dropBucket('dropped')
  await cluster.close()
  // The next open turns the logs into tables.
  await (await Cluster.open({ conflicts: 'siblings', ...options, dir: intact })).close()
}, 120_000)

function filesIn(dir: string): string[] {
  const paths = (readdirSync(dir, { recursive: true }) as string[]).map((name) => join(dir, name))
  return paths.filter((path) => statSync(path).isFile())
}

function checksums(dir: string): string[] {
  return filesIn(dir).map((path) => `${path} ${createHash('sha1').update(readFileSync(path)).digest('hex')}`)
}

/** Returns a copy of the directory in which each node has lost the given key. */
function withCorrupt(...victims: string[]): string {
  const dir = temporary()
  cpSync(intact, dir, { recursive: true })
  for (const [at, key] of victims.entries())
    for (const path of filesIn(join(dir, `node-${at + 1}`)))
      writeFileSync(path, readFileSync(path, 'latin1').replaceAll(`<${key}>`, `=${key}>`), 'latin1')
  return dir
}

async function valuesIn(file: string, bucket: string): Promise<Record<string, unknown>> {
  let text = ''
  for await (const chunk of linesOf(framesOfBackup(file, bucket), bucket, { keys: 0 })) text += chunk
  const entries = text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  return Object.fromEntries(entries.map(({ key, value }) => [key, value]))
}

it('check exits with 0 for an intact directory, and counts only live keys', () => {
  const { status, stdout } = ringspun('check', '--dir', intact)
  expect([status, stdout]).toEqual([0, expect.stringContaining('is intact: 100 keys in 1 bucket')])
})

it('salvage saves every key if each store has lost a different one, and changes no file', async () => {
  const dir = withCorrupt('k20', 'k50', 'k80')
  rmSync(join(dir, 'LOCK'))
  const before = checksums(dir)
  const checked = ringspun('check', '--dir', dir)
  expect(checked.status).toBe(1)
  expect(checked.stdout.match(/\.sst: the block at byte \d+ is corrupt/g)).toHaveLength(3)
  const [file, restored] = [join(temporary(), 'saved.rsb'), temporary()]
  expect(ringspun('salvage', file, '--dir', dir)).toMatchObject({ status: 0, stderr: '' })
  expect(checksums(dir)).toEqual(before)
  expect(await valuesIn(file, 'users')).toEqual(Object.fromEntries(keys.map((key) => [key, textOf(key)])))
  expect(ringspun('restore', file, '--dir', restored).stdout).toContain('restored 100 keys in 1 bucket')
})

it('salvage names the range of a key that every store has lost, and saves its neighbors', async () => {
  const file = join(temporary(), 'saved.rsb')
  const { status, stdout } = ringspun('salvage', file, '--dir', withCorrupt('k50', 'k50', 'k50'), '--json')
  const range = { partition: 0, from: expect.stringMatching(/^k4/), to: expect.stringMatching(/^k5/) }
  expect(JSON.parse(stdout)).toMatchObject({
    verdict: 'lost',
    losses: [{ bucket: 'users', ranges: [range] }],
  })
  expect(status).toBe(2)
  expect(Object.keys(await valuesIn(file, 'users'))).toEqual(keys.filter((key) => key !== 'k50'))
})

it('salvage finds a key that only a set-aside store still has', async () => {
  const dir = withCorrupt('k50', 'k50', 'k50')
  cpSync(join(intact, 'node-2/objects'), join(dir, 'node-2/objects.damaged-1'), { recursive: true })
  expect((await salvageDirectory(dir, {})).report).toMatchObject({ verdict: 'lost', keys: 100 })
})

it('salvage finds the keys that exist only as hints, in more buckets than it buffers', async () => {
  const dir = temporary()
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    ...options,
    dir,
    partitions: 2,
    nodes: 2,
    n: 1,
  })
  await cluster.admin.pauseHints(2)
  cluster.faults.isolate(2)
  const entries = keys.slice(0, 30).map((key) => [key, key] as const)
  for (let at = 0; at < 34; at++) await cluster.bucket(`b${at}`).putMany(entries, patient)
  cluster.faults.heal()
  expect(await cluster.admin.hints()).not.toEqual([])
  await cluster.close()
  const file = join(temporary(), 'saved.rsb')
  expect(ringspun('salvage', file, '--dir', dir).status).toBe(0)
  expect(await checkBackup(file)).toMatchObject({ keys: 34 * 30, buckets: 34 })
})

it('salvage completes a committed transaction, and leaves out an uncommitted one', async () => {
  const [dir, file] = [temporary(), join(temporary(), 'saved.rsb')]
  unpack(readPacked('interrupted-transactions.json.gz'), dir)
  expect(ringspun('salvage', file, '--dir', dir).status).toBe(0)
  const [a, b, c] = [19, 1, 10].map((balance) => ({ balance }))
  expect(await valuesIn(file, 'bank')).toEqual({ a, b, c, d: c, e: c })
})

it.each(['21d2bd0', '0309af6', 'd5535fc'])('check accepts a directory of release %s', async (release) => {
  const dir = temporary()
  unpack(readPacked(`release-${release}.json.gz`), dir)
  const { report } = await salvageDirectory(dir, {})
  expect(report.nodes.flatMap(({ faults }) => faults)).toEqual([])
  expect(report.keys).toBeGreaterThan(0)
})

it('the commands refuse a directory that is open or has no cluster, and a backup inside it', async () => {
  const dir = withCorrupt()
  expectRefused(ringspun('salvage', join(dir, 'saved.rsb'), '--dir', dir), 64, 'outside the data directory')
  await expect(salvageDirectory(temporary(), {})).rejects.toMatchObject({ code: 'data-dir-invalid' })
  const cluster = await Cluster.open({ conflicts: 'siblings', ...options, dir })
  const refused = salvageDirectory(dir, {}).finally(() => cluster.close())
  await expect(refused).rejects.toMatchObject({
    code: 'data-dir-locked',
    remedy: expect.stringContaining('ringspun stop'),
  })
})

it('export fails in a lost range, unless --skip-corrupt asks for the readable keys', async () => {
  const { port } = await serve('--dir', withCorrupt('k50', 'k50', 'k50'), '--threads', '0')
  const command = ['export', '--bucket', 'users', '--port', String(port)]
  const { status, stdout, stderr } = ringspun(...command, '--skip-corrupt')
  expect([status, stderr]).toEqual([0, expect.stringContaining('missing or outdated in 1 corrupt partition')])
  expect(stdout.trim().split('\n')).toHaveLength(99)
  expect(ringspun(...command).stderr).toContain('data-lost')
})
