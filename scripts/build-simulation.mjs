// Builds dist/, and then checks the types of test/simulation/ against it and compiles that folder to
// build/simulation/. Both folders are equally deep, so their imports of dist/ are the same. Like the build,
// this script does nothing if no source has changed.

import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const [source, output] = [join(root, 'test/simulation'), join(root, 'build/simulation')]

function run(...args) {
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}

run('scripts/build.mjs')

const hash = createHash('sha256').update(readFileSync(join(root, 'dist/.sources')))
for (const name of readdirSync(source, { recursive: true }).sort())
  if (/\.(ts|json)$/.test(name)) hash.update(`${name}\0`).update(readFileSync(join(source, name)))
const sources = hash.digest('hex')

/** This file is written last, so that an interrupted build is repeated. */
const stamp = join(output, '.sources')
if (!existsSync(stamp) || readFileSync(stamp, 'utf8') !== sources) {
  rmSync(output, { recursive: true, force: true })
  run('node_modules/typescript/bin/tsc', '-p', source)
  writeFileSync(stamp, sources)
}
