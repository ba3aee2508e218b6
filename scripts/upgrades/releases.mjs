// Creates other releases of ringspun for the tests of upgrades, and installs them in an application's folder.

import { execFileSync, spawnSync } from 'node:child_process'
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root = fileURLToPath(new URL('../..', import.meta.url))
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
export const nextVersion = version.replace(/\d+$/, (patch) => Number(patch) + 1)

const raise = (name, by = 1) => [
  new RegExp(`(\\b${name}(?:\\$\\d+)?(?: =|:) )(\\d+)`, 'g'),
  (_, start, old) => start + (Number(old) + by),
]

/** The replacement that gives a build another version number. */
export const renumber = (from, to) => [new RegExp(`(?<=['"])${from.replaceAll('.', '\\.')}(?=['"])`, 'g'), to]
const newVersion = renumber(version, nextVersion)

/** Each release is a list of replacements in the built files. */
export const releases = {
  current: [],
  patch: [newVersion],
  // The status table, the counters, the mailboxes and the encoding of puts and their responses all differ.
  layout: [
    newVersion,
    raise('memoryFormat'),
    raise('messageVersion'),
    raise('wordsPerThread', 16),
    [/const counterNames = \[/g, "$&'added',"],
    [/(?<=mailboxBytes: )/g, '2 * '],
    raise('putCode', 20),
    raise('putResponseCode', 20),
  ],
  incompatible: [newVersion, raise('clientProtocol'), [/@snapshots/g, '@images']],
}

/**
 * The replacement that makes a build see this many cores. A preloaded module could not do that, because
 * holder processes and node threads drop the application's preloads.
 */
export const fakeCores = (count) => [
  /\(0, [\w$]+\.availableParallelism\)\(\)|(?<![.\w])availableParallelism\(\)/g,
  String(count),
]

/** Replaces APP/node_modules/ringspun as a package manager would, and returns its folder. */
export function install(app, replacements = [], from = root) {
  const modules = join(app, 'node_modules')
  if (!existsSync(modules)) {
    mkdirSync(modules, { recursive: true })
    for (const name of readdirSync(join(root, 'node_modules')).filter((each) => !each.startsWith('.')))
      symlinkSync(join(root, 'node_modules', name), join(modules, name), 'junction')
  }
  const target = join(modules, 'ringspun')
  rmSync(target, { recursive: true, force: true })
  const filter = (path) => !/\.(map|d\.c?ts)$|dist.lab$/.test(path)
  for (const name of ['dist', 'package.json'])
    cpSync(join(from, name), join(target, name), { recursive: true, filter })
  if (replacements.length > 0) patch(target, replacements)
  return target
}

export function uninstall(app) {
  rmSync(join(app, 'node_modules'), { recursive: true })
}

/** Applies replacements to a build. Throws if one of them matches nothing in the bundles. */
export function patch(folder, replacements) {
  const unused = new Set(replacements.map(([pattern]) => pattern))
  for (const name of readdirSync(folder, { recursive: true }).filter((each) => /\.(c?js|json)$/.test(each))) {
    const original = readFileSync(join(folder, name), 'latin1')
    let text = original
    for (const [pattern, replacement] of replacements) {
      const replaced = text.replace(pattern, replacement)
      if (replaced !== text && name.endsWith('.cjs')) unused.delete(pattern)
      text = replaced
    }
    if (text !== original) writeFileSync(join(folder, name), text, 'latin1')
  }
  if (unused.size > 0) throw new Error(`the bundles no longer contain ${[...unused].join(', ')}`)
}

/** The commit of the previous release, which this build must run beside. */
export const lastRelease = /^last_release=(\w+)/m.exec(readFileSync(join(root, '.ci/steps.sh'), 'utf8'))?.[1]

/** Returns the folder of the build. With RINGSPUN_RELEASES_DIR, each commit is built there, and only once. */
export function buildCommit(commit, ownFolder) {
  const cache = process.env.RINGSPUN_RELEASES_DIR
  const folder = cache ? join(cache, commit) : ownFolder
  if (existsSync(join(folder, 'dist/.sources'))) return folder
  mkdirSync(folder, { recursive: true })
  const inputs = ['src', 'scripts', 'package.json', 'package-lock.json', 'tsconfig.json']
  const input = execFileSync('git', ['archive', commit, ...inputs], { cwd: root, maxBuffer: 2 ** 28 })
  execFileSync('tar', ['-x'], { cwd: folder, input })
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'), 'junction')
  // The commit's own CI run checked its types, which takes half of the build's time.
  const config = JSON.parse(readFileSync(join(folder, 'tsconfig.json'), 'utf8'))
  Object.assign(config.compilerOptions, { noCheck: true, declaration: false, sourceMap: false })
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
  execFileSync(process.execPath, ['scripts/build.mjs'], { cwd: folder, stdio: 'inherit' })
  // The builds of the first releases do not write this file.
  appendFileSync(join(folder, 'dist/.sources'), '')
  return folder
}

/** Returns the folder of a built checkout, or builds a commit in `scratch`. Undefined for any other name. */
export function resolveBuild(name, scratch) {
  if (existsSync(join(name, 'dist/ringspun.js'))) return resolve(name)
  const args = ['rev-parse', '--verify', '--quiet', `${name}^{commit}`]
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
  if (status !== 0) return undefined
  const commit = stdout.trim()
  const folder = join(scratch, commit)
  if (existsSync(folder)) return folder
  console.log(`building ${name}`)
  return buildCommit(commit, folder)
}
