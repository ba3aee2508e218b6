// Finds or creates the builds of a comparison. Without a name, the build is the one in this checkout.

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { buildCommit, root } from '../scripts/upgrades/releases.mjs'
import { UsageError } from './arguments.mjs'

/** Returns the folder of a build. `name` is a built checkout, or a commit that is then built in `scratch`. */
export function findBuild(name, scratch) {
  if (name === undefined) return root
  if (existsSync(join(name, 'dist/ringspun.js'))) return resolve(name)
  const args = ['rev-parse', '--verify', '--quiet', `${name}^{commit}`]
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
  if (status !== 0) throw new UsageError(`"${name}" is neither a commit of this clone nor a built checkout`)
  const commit = stdout.trim()
  const folder = join(scratch, commit)
  if (existsSync(folder)) return folder
  console.log(`building ${name}`)
  return buildCommit(commit, folder)
}
