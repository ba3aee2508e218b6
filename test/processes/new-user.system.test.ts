// A pod gets another user ID, and `fsGroup` has made the files of its predecessor writable.

import { execFileSync } from 'node:child_process'
import { chmodSync } from 'node:fs'
import { expect, test } from 'vitest'
import { concernsOf } from '../../dist/storage/directory-place.js'
import { temporary, until } from '../runtime/threads/cluster-helpers.js'
import { holderOf, isRunning, killHolder, Member, options, sharedDirectory } from './members.js'

const gid = 54_321
const asRoot = test.skipIf(process.getuid?.() !== 0 || process.platform !== 'linux')

/** Changes a volume as Kubernetes does at every mount. */
function applyFsGroup(dir: string): void {
  execFileSync('chgrp', ['-R', String(gid), dir])
  execFileSync('chmod', ['-R', 'ug+rwX', dir])
  execFileSync('find', [dir, '-type', 'd', '-exec', 'chmod', 'g+s', '{}', '+'])
}

async function predecessor() {
  const dir = sharedDirectory()
  applyFsGroup(dir)
  const given = { options: { ...options, threads: 0, dir, shared: { lingerMs: 0 } } }
  const first = await Member.start({ uid: 61_233, gid })
  await first.do('open', given)
  await first.do('put', { key: 'k', value: 'first' })
  return { dir, given, first }
}

asRoot(
  'another user is refused while the holder runs, and opens the directory once it has exited',
  async () => {
    const { dir, given, first } = await predecessor()
    const second = await Member.start({ uid: 61_234, gid })
    applyFsGroup(dir)
    const refusal = { code: 'data-dir-invalid', text: expect.stringContaining('belongs to user 61233') }
    expect(await second.say('open', given)).toMatchObject(refusal)
    expect(await first.do('get', { key: 'k' })).toEqual(['first'])

    const holder = holderOf(dir)
    await first.do('close')
    await until('the holder has exited', () => !isRunning(holder))
    applyFsGroup(dir)
    await second.do('open', given)
    expect(await second.do('get', { key: 'k' })).toEqual(['first'])
  },
)

asRoot(
  'several processes of another user open a directory together after its holder has crashed',
  async () => {
    const { dir, given, first } = await predecessor()
    process.kill(holderOf(dir), 'SIGSTOP')
    await first.kill()
    await killHolder(dir)
    const successors = await Promise.all([1, 2, 3].map(() => Member.start({ uid: 61_234, gid })))
    const refusal = await successors[0]?.say('open', given)
    expect(refusal).toMatchObject({ code: 'data-dir-invalid' })

    applyFsGroup(dir)
    await Promise.all(successors.map((each) => each.do('open', given)))
    for (const each of successors) expect(await each.do('get', { key: 'k' })).toEqual(['first'])
  },
)

test.skipIf(process.platform !== 'linux')(
  'a volume with fsGroup gets no advice that would lock its group out',
  () => {
    const dir = temporary()
    chmodSync(dir, 0o2775)
    expect(concernsOf(dir)).toEqual([])
    chmodSync(dir, 0o2777)
    expect(concernsOf(dir)).toEqual([`${dir} can be written by others (mode 777): chmod o-rwx it`])
    chmodSync(dir, 0o775)
    expect(concernsOf(dir)).toEqual([`${dir} can be written by others (mode 775): chmod 700 it`])
  },
)
