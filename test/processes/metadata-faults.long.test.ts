// No operation is acknowledged unless the metadata that it depends on was stored. Each step of each metadata
// write fails in turn, for every way of opening a cluster. metadata-faults.mjs checks the errors and the
// retries.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { sharedDirectory } from './members.js'

const beside = (name: string) => fileURLToPath(new URL(name, import.meta.url))
const steps = ['open', 'write', 'fsync', 'rename', 'fsync-directory']

const opening = ['ringspun.json', 'owner.json', 'ring.json', 'buckets.json'].map((file) => `open ${file}`)
const using = [
  ...['first-use', 'properties', 'exact', 'indexes', 'home', 'set-bucket', 'clear'].map(
    (operation) => `${operation} buckets.json`,
  ),
  ...['exact', 'types'].map((operation) => `${operation} ringspun.json`),
  'indexes indexes.json',
  'home home.checkpoint',
]

test.skipIf(process.platform === 'win32').each([
  ['alone', [...opening, ...using]],
  ['thread', using],
  ['shared', [...opening, ...using]],
  ['served', [...opening, ...using, 'select buckets.json']],
])(
  'a failed metadata write is refused, can be retried, and lets the process exit: %s',
  async (mode, writes) => {
    const faults = temporary()
    const node = join(faults, 'node')
    const wrapper = `#!/bin/sh\nexec '${process.execPath}' --require '${beside('failing-disk.cjs')}' "$@"\n`
    writeFileSync(node, wrapper, { mode: 0o700 })
    const child = spawn(node, [beside('metadata-faults.mjs'), mode, sharedDirectory()], {
      env: { ...process.env, FAULTS: faults },
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    onTestFinished(() => void child.kill('SIGKILL'))
    const [errors, [status]] = await Promise.all([child.stderr.toArray(), once(child, 'exit')])
    expect(status, errors.join('').slice(-2_000)).toBe(0)
    const fired = readFileSync(join(faults, 'fired'), 'utf8').split('\n')
    const wanted = writes.flatMap((write) => steps.map((step) => `${write} ${step}`))
    wanted.push('clear ringspun.json open', 'cache buckets.json open')
    expect(wanted.filter((site) => !fired.includes(site))).toEqual([])
  },
  300_000,
)
