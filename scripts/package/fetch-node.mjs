// Fetches the pinned release of a major version of Node.js into a directory: from conda-forge if micromamba
// is installed, and otherwise from the npm registry. test/journeys/containers.test.ts uses it in place of a
// Dockerfile's base image.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { nodeVersions } from './versions.mjs'

/** Returns the path of the program. */
export function fetchNode(line, folder) {
  const version = nodeVersions[line] ?? line
  const options = { stdio: ['ignore', 'ignore', 'pipe'], timeout: 300_000 }
  const conda = resolve(folder, `conda-${line}`)
  const create = ['create', '--yes', '--prefix', conda, '--override-channels', '--channel', 'conda-forge']
  if (spawnSync('micromamba', [...create, `nodejs=${version}`], options).status === 0)
    return join(conda, 'bin', 'node')
  const runtime = `node-${process.platform}-${process.arch}`
  const prefix = resolve(folder, `npm-${line}`)
  mkdirSync(prefix, { recursive: true })
  execFileSync('npm', ['install', '--no-audit', '--no-fund', '--prefix', prefix, `${runtime}@${version}`], {
    ...options,
    cwd: prefix,
  })
  return join(prefix, 'node_modules', runtime, 'bin', 'node')
}
