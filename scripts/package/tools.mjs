// Helpers for the scripts that check the packed package: running programs, packing, and empty projects.

import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root = fileURLToPath(new URL('../..', import.meta.url))
export const installing = ['install', '--no-audit', '--no-fund', '--omit=dev']
export const say = (text) => process.stdout.write(`${text}\n`)

/** Returns the standard output. Throws an error with all output if the program fails. */
export function run(command, args, options = {}) {
  // On Windows, `npm` is a batch file, which Node.js runs only through a shell.
  if (command === 'npm' && process.platform === 'win32') {
    const npm = join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js')
    return run(process.execPath, [npm, ...args], options)
  }
  const done = spawnSync(command, args, { encoding: 'utf8', cwd: root, timeout: 300_000, ...options })
  if (done.status === 0) return done.stdout
  const reason = done.error?.message ?? `status ${done.status ?? done.signal}`
  throw new Error(`${command} ${args.join(' ')}: ${reason}\n${done.stdout ?? ''}${done.stderr ?? ''}`)
}

/** Packs the existing build into `folder`, and returns the tarball's path. CI packs only once per run. */
export function pack(folder, checkout = root) {
  const packed = process.env.RINGSPUN_TARBALL
  if (packed && checkout === root) {
    const copy = join(folder, basename(packed))
    copyFileSync(packed, copy)
    return copy
  }
  const [report] = JSON.parse(
    run('npm', ['pack', '--json', '--ignore-scripts', '--pack-destination', folder], { cwd: checkout }),
  )
  return join(folder, report.filename)
}

/** Creates a project that contains only a manifest. */
export function emptyFolder(parent, name) {
  const folder = join(parent, name)
  mkdirSync(folder)
  writeFileSync(join(folder, 'package.json'), '{ "name": "home", "private": true, "type": "module" }\n')
  return folder
}
