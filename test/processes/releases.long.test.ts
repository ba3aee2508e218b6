// Processes of two releases in one directory, and processes whose installed files change under them.
// scripts/upgrades/check-upgrades.mjs does the same under load.

import { execFile } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { beforeEach, expect, test, vi } from 'vitest'
import { version } from '../../dist/base/version.js'
import { replaceHolder, stopHolder } from '../../dist/processes/reach-holder.js'
import { lockFile, unlockFile } from '../../dist/storage/file-lock.js'
import { install, nextVersion, releases, uninstall } from '../../scripts/upgrades/releases.mjs'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import {
  holderOf,
  isRunning,
  killHolder,
  Member,
  nextHolder,
  openMembers,
  options,
  sharedDirectory,
} from './members.js'

const patient = { timeout: 60_000 }
const entryOf = (folder: string) => pathToFileURL(join(folder, 'dist/ringspun.js')).href
const holderVersions = (dir: string) =>
  [...readFileSync(join(dir, 'processes/log'), 'utf8').matchAll(/is serving .* (\S+)$/gm)].map(
    ([, found]) => found,
  )
const put = (member, value) => member.do('putAgain', { key: 'key', value })
const expectValue = async (member, value) =>
  expect(await member.do('get', { key: 'key', options: patient })).toEqual([value])
const logOf = async (member) => (await member.do('log')).join('\n')

async function openFrom(folder: string, dir: string, given = {}) {
  return (await openMembers(1, { dir, ...given }, entryOf(folder))).members[0]
}

beforeEach(() => {
  vi.stubEnv('RINGSPUN_CACHE_DIR', temporary())
  return () => void vi.unstubAllEnvs()
})

test('the nodes pass to a newer release and back, while a loop keeps its snapshot', async () => {
  const folder = install(temporary(), releases.layout)
  const {
    dir,
    members: [old],
  } = await openMembers(1)
  await old.do('setAccounts', { from: 0, to: 40, value: 1 })
  await old.do('startLoop')
  const newer = await openFrom(folder, dir)
  await newer.do('setAccounts', { from: 0, to: 20, value: 2 })
  await put(newer, 1)
  await expect.poll(() => newer.do('getSync', { key: 'key' }), patient).toEqual([1])
  await newer.do('setAccounts', { from: 20, to: 40, value: 2 })
  // `startLoop` has taken the first entry.
  expect(await old.do('finishLoop')).toEqual(new Array(39).fill(1))
  expect(await old.do('getSync', { key: 'key' })).toBe('not in memory')
  // These values exceed the mailboxes, and together the bytes that a client may leave unread.
  for (const letter of 'abcdefgh') {
    await put(old, letter.repeat(900_000))
    await expectValue(old, letter.repeat(900_000))
  }
  await put(old, 2)
  await newer.do('close')
  await expect.poll(() => old.do('getSync', { key: 'key' }), patient).toEqual([2])
  expect(holderVersions(dir)).toEqual([version, nextVersion, version])
})

test('a holder refuses the features that it lacks, and survives a newer release that cannot start', async () => {
  const folder = install(temporary(), [
    ...releases.layout,
    [/(?<=['"])audit(?=['"])|(?<=\s)audit(?=: )/g, 'newAudit'],
    [/type: .clear., *\s*bucket/g, "type: 'new-clear', bucket"],
    [/const bucketShape = \{/g, '$& newOption: onUse,'],
  ])
  writeFileSync(join(folder, 'dist/holder.cjs'), "throw new Error('this release is broken')")
  const {
    dir,
    members: [old],
  } = await openMembers(1)
  const newer = await openFrom(folder, dir)
  await expect.poll(() => logOf(newer), patient).toMatch(/could not take over .*this release is broken/)
  await put(newer, 1)
  await expectValue(old, 1)
  expect(holderVersions(dir)).toEqual([version])
  for (const order of ['verify', 'clear', 'setBucket'])
    expect(await newer.say(order, { name: 'users', properties: { newOption: 1 } })).toMatchObject({
      code: 'holder-version',
      text: expect.stringContaining('lacks'),
    })
})

/** Returns a process of the build in `folder`, which the holder is about to invite. */
async function awaitingHandover(folder: string, given = {}) {
  const { dir, members } = await openMembers(1, { nodes: 1, ...given })
  const holder = holderOf(dir)
  const member = await openFrom(folder, dir, { nodes: 1 })
  await members[0].do('close')
  return { dir, holder, member }
}

function prepend(folder: string, program: string, code: string): void {
  const path = join(folder, 'dist', program)
  writeFileSync(path, `${code};\n${readFileSync(path, 'utf8')}`)
}

test("a holder stays if the standby's node threads cannot load", async () => {
  const folder = install(temporary())
  prepend(folder, 'node-rest.cjs', "throw new Error('the nodes are broken')")
  const { dir, holder, member } = await awaitingHandover(folder)
  await expect.poll(() => logOf(member), patient).toMatch(/could not take over .*the nodes are broken/)
  await put(member, 1)
  expect(holderOf(dir)).toBe(holder)
})

test('a holder serves requests while the standby loads, and a stop meanwhile changes the options', async () => {
  const [folder, gate] = [install(temporary()), join(temporary(), 'gate')]
  const waitAtGate = `{
    const [fs, gate] = [require('node:fs'), ${JSON.stringify(gate)}]
    fs.writeFileSync(gate, '')
    while (fs.existsSync(gate)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  }`
  prepend(folder, 'node-rest.cjs', waitAtGate)
  const { dir, holder, member } = await awaitingHandover(folder, { ttl: 600_000 })
  await expect.poll(() => existsSync(gate), patient).toBe(true)
  await put(member, 1)
  // A suspended process cannot lose patience and spawn a second holder.
  member.child.kill('SIGSTOP')
  expect(await stopHolder(dir)).toBe(holder)
  rmSync(gate)
  await nextHolder(dir, holder)
  member.child.kill('SIGCONT')
  await expect.poll(() => member.do('options'), patient).toMatchObject({ ttl: 0 })
  await expectValue(member, 1)
})

test('a standby starts again from the private copy if the package is replaced while it loads', async () => {
  const folder = install(temporary())
  const rest = JSON.stringify(join(folder, 'dist/holder-rest.cjs'))
  prepend(folder, 'holder.cjs', `require('node:fs').writeFileSync(${rest}, 'throw new Error()')`)
  const { dir, member } = await awaitingHandover(folder)
  await expect.poll(() => holderVersions(dir), patient).toHaveLength(2)
  await put(member, 1)
  expect(await logOf(member)).not.toContain('could not take over')
})

test('another client protocol is refused, also between two holders, but its commands work', async () => {
  const folder = install(temporary(), releases.incompatible)
  const {
    dir,
    members: [old],
  } = await openMembers(1)
  await put(old, 1)
  const stranger = await Member.start({ entry: entryOf(folder) })
  const open = () => stranger.say('open', { options: { ...options, dir, shared: { lingerMs: 0 } } })
  expect(await open()).toMatchObject({ code: 'holder-version' })
  const command = (...args) =>
    promisify(execFile)(process.execPath, [join(folder, 'dist/cli/main.js'), ...args, '--dir', dir])
  await expect(command('serve', '--port', '0')).rejects.toThrow('client protocol')
  expect((await command('export', '--bucket', 'default')).stdout).toContain('"key":"key"')
  for (const args of [['status'], ['backup', join(temporary(), 'backup')], ['stop']]) await command(...args)
  await expectValue(old, 1)
  old.child.kill('SIGSTOP')
  const killed = await killHolder(dir)
  expect(await open()).toMatchObject({ code: 'holder-version' })
  expect(holderOf(dir)).toBe(killed)
  old.child.kill('SIGCONT')
  await put(old, 2)
  const last = holderOf(dir)
  await old.kill()
  await expect.poll(() => isRunning(last), patient).toBe(false)
  expect((await open()).code).toBeUndefined()
  await expectValue(stranger, 2)
})

test('the holder follows a patch, and then a release folder whose predecessor is deleted', async () => {
  vi.stubEnv('RINGSPUN_CACHE_DIR', 'off')
  const [apps, dir] = [[temporary(), temporary()], sharedDirectory()]
  const folders = apps.map((app) => install(app))
  const unpatched = await openFrom(folders[0], dir)
  await put(unpatched, 1)
  for (const folder of folders)
    appendFileSync(join(folder, 'dist/holder.cjs'), "\nconsole.error('patched in', __dirname)")
  const holderLog = () => readFileSync(join(dir, 'processes/log'), 'utf8')
  const patched = await openFrom(folders[0], dir)
  await unpatched.do('close')
  await expect.poll(holderLog, patient).toContain(`patched in ${folders[0]}`)
  const moved = await openFrom(folders[1], dir)
  await patched.do('close')
  uninstall(apps[0])
  await expect.poll(holderLog, patient).toContain(`patched in ${folders[1]}`)
  await expectValue(moved, 1)
  await expect.poll(() => holderVersions(dir)).toHaveLength(3)
})

test('a thread that is blocked during a handover neither prevents the next holder nor replaces it', async () => {
  const { dir, members } = await openMembers(1)
  const folder = join(dir, 'processes')
  const lock = lockFile(join(folder, 'begin'))
  const inviter = await killHolder(dir)
  await put(members[0], 1)
  unlockFile(lock)
  await replaceHolder({ dir, folder }, inviter)
  expect(holderVersions(dir)).toHaveLength(2)
})

const changes = { replaced: (app) => install(app, releases.incompatible), removed: uninstall }

test.each(Object.entries(changes))(
  'threads, holders and backups start after the package was %s',
  async (_, change) => {
    const [app, dir] = [temporary(), sharedDirectory()]
    const folder = install(app)
    const [shared, alone] = [
      await openFrom(folder, dir),
      await openFrom(folder, temporary(), { shared: false }),
    ]
    change(app)
    await killHolder(dir)
    await alone.do('killNode')
    await expect
      .poll(async () => (await alone.do('status')).nodes[0], patient)
      .toMatchObject({ state: 'up', generation: 2 })
    for (const member of [shared, alone]) {
      await put(member, 1)
      expect(await member.do('backup', { file: join(temporary(), 'backup') })).toMatchObject({ keys: 1 })
    }
    expect(holderVersions(dir)).toEqual([version, version])
    await openMembers(1, { dir, shared: { lingerMs: 0, http: 0 } })
    await expect.poll(() => logOf(shared), patient).toContain('http://127.0.0.1')
    const [address] = /http:\/\/127\.0\.0\.1:\d+/.exec(await logOf(shared))
    expect((await fetch(`${address}/monitor/charts/charts.js`)).status).toBe(200)
  },
)

test.each(Object.entries(changes))(
  'a process that has only used a cache runs a transaction and a backup after the package was %s',
  async (_, change) => {
    const app = temporary()
    const member = await openFrom(install(app), temporary(), { shared: false, threads: 0 })
    await member.do('load', { key: 'key', calls: 1 })
    change(app)
    await member.do('setAccounts', { from: 0, to: 2, value: 1 })
    expect(await member.do('backup', { file: join(temporary(), 'backup') })).toMatchObject({ keys: 2 })
  },
)

test('without a copy, a process uses a compatible installed holder, and loads nothing of that release', async () => {
  vi.stubEnv('RINGSPUN_CACHE_DIR', 'off')
  const [app, dir] = [temporary(), sharedDirectory()]
  const member = await openFrom(install(app), dir)
  install(app, releases.incompatible)
  await killHolder(dir)
  await expect.poll(() => logOf(member), patient).toMatch(/error .* no holder process.* client protocol/)
  member.child.kill('SIGSTOP')
  install(app, releases.layout)
  member.child.kill('SIGCONT')
  await member.do('put', { key: 'key', value: 1, options: patient })
  expect(await member.say('backup', { file: join(app, 'backup') })).toMatchObject({ code: 'package-changed' })
  await expect.poll(() => logOf(member), patient).toContain('could not take over')
  expect(holderVersions(dir)).toEqual([version, nextVersion])
})
