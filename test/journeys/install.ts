// Runs once before the journeys: packs the build, and installs the tarball and the everyday tools as an
// ordinary user. RINGSPUN_BUILD selects the build of another checkout, and RINGSPUN_CORES makes the installed
// package see that many cores.

import { randomInt } from 'node:crypto'
import { chownSync, mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { emptyFolder, installing, pack, run } from '../../scripts/package/tools.mjs'
import { pinned } from '../../scripts/package/versions.mjs'
import { fakeCores, patch } from '../../scripts/upgrades/releases.mjs'

const commonTools = [
  'typescript',
  '@types/node',
  'nodemon',
  'piscina',
  'express-session',
  '@nats-io/transport-node',
  '@nats-io/jetstream',
]
/** Only tools.test.ts needs these, and they take the longest to install. */
const largeTools = ['jest', 'jest-environment-jsdom', 'next', 'react', 'react-dom']

export default function install({ provide, vitest }) {
  const needsLargeTools = vitest.state.getPaths().some((file) => file.endsWith('journeys/tools.test.ts'))
  const tools = [...commonTools, ...(needsLargeTools ? largeTools : [])].map(pinned)
  const folder = mkdtempSync(join(tmpdir(), 'ringspun-journeys-'))
  // Root takes an ID that no account has, so every file with that owner was written by a journey.
  const id = randomInt(50_000, 60_000)
  const user = process.getuid?.() === 0 ? { uid: id, gid: id } : {}
  const path = pack(folder, process.env.RINGSPUN_BUILD)
  const installed = emptyFolder(folder, 'installed')
  if (user.uid)
    for (const each of [folder, installed, join(installed, 'package.json')]) chownSync(each, id, id)
  // Settings of this account, or of the test runner, must not reach the programs.
  const isInherited = ([name]) =>
    !/^(npm_|XDG_|RINGSPUN_|VITEST|UV_|NODE_(?!EXTRA_CA)|\w+_COLOR$|CI$|TEST$)/.test(name)
  const env = Object.fromEntries(Object.entries(process.env).filter(isInherited))
  const registry = run('npm', ['config', 'get', 'registry']).trim()
  run('npm', [...installing, '--registry', registry, path, ...tools], {
    ...user,
    cwd: installed,
    env: { ...env, HOME: folder, TMPDIR: folder },
  })
  const modules = join(installed, 'node_modules')
  const cores = Number(process.env.RINGSPUN_CORES ?? availableParallelism())
  if (cores !== availableParallelism()) patch(join(modules, 'ringspun/dist'), [fakeCores(cores)])
  // Only downloads need extra certificates, which can delay the start of Node.js.
  delete env.NODE_EXTRA_CA_CERTS
  provide('installation', { folder, tarball: path, modules, user, env, cores })
  return () => rmSync(folder, { recursive: true, force: true, maxRetries: 20 })
}
