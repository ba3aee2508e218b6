// Checks the package as users receive it, and exits with 1 if any step fails:
// - Packs it, and lints the tarball.
// - Installs the tarball into one empty directory and the commit's git URL into another, and uses both as a
//   library and as a command.
// - Tries the adapters with the oldest and newest versions of their libraries
//   (scripts/package/check-adapters.mjs).
// - Runs the guides' NestJS and Nitro recipes (check-nest.mjs and check-shared-caches.mjs).
// - On each supported major version of Node.js (scripts/package/fetch-node.mjs), runs
//   scripts/package/consumer.mjs and the checks in test/assumptions. With --thread-tests, it also repeats
//   the tests of how threads wake each other, the long ones only on the first and the last version.
//
// `node scripts/package/check-package.mjs 22 24` tries only those major versions.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { fetchNode } from './fetch-node.mjs'
import { emptyFolder, installing, pack, root, run, say } from './tools.mjs'
import { nodeVersions } from './versions.mjs'

const { values, positionals } = parseArgs({
  options: { 'thread-tests': { type: 'boolean' } },
  allowPositionals: true,
})
const lines = positionals.length > 0 ? positionals : Object.keys(nodeVersions)
const peers = Object.keys(JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).peerDependencies)
const temporary = mkdtempSync(join(tmpdir(), 'ringspun-package-'))

const failures = []

function step(name, work) {
  const began = Date.now()
  try {
    const more = work()
    say(`  ok    ${name}${more ? `: ${more}` : ''} (${((Date.now() - began) / 1000).toFixed(1)} s)`)
    return true
  } catch (error) {
    failures.push(name)
    say(`  FAIL  ${name}: ${error.message}`)
    return false
  }
}

/**
 * Starts the installation by git URL. npm clones, installs the tools and builds, in parallel with the
 * read-only steps.
 */
function beginInstallByGit() {
  const folder = emptyFolder(temporary, 'by-git')
  const child = spawn('npm', [...installing, `git+file://${root}`], { cwd: folder })
  const said = []
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => said.push(text))
  return { folder, said, ended: once(child, 'close') }
}

/** Tries the first things that a user does: import, require, types and the command. */
function tryInstalled(folder) {
  for (const name of ['consumer.mjs', 'consumer.cts', 'consumer-serve.mjs'])
    copyFileSync(join(root, 'scripts/package', name), join(folder, name))
  const options = { cwd: folder, timeout: 120_000 }
  run('node', ['consumer.mjs'], options)
  const types = ['--types', 'node', '--typeRoots', join(root, 'node_modules', '@types')]
  const strict = [
    '--strict',
    '--module',
    'nodenext',
    '--target',
    'es2023',
    '--lib',
    'es2023,esnext.disposable',
  ]
  run(tool('tsc'), [...strict, ...types, 'consumer.cts'], options)
  run('node', ['consumer.cjs'], options)
  return run('node', ['consumer-serve.mjs'], options).trim()
}

const byGit = existsSync(join(root, '.git')) ? beginInstallByGit() : undefined
let packed = ''
const tool = (name) => join(root, 'node_modules', '.bin', name)
const isPacked = step('npm pack', () => {
  packed = pack(temporary)
  return `${Math.round(statSync(packed).size / 1024)} KiB`
})
if (isPacked) {
  step('publint', () => void run(tool('publint'), ['run', packed, '--strict']))
  step('attw', () => {
    run(tool('attw'), [packed, '--profile', 'esm-only', '--no-emoji'], { timeout: 600_000 })
  })
  // The steps from here on have deadlines, so they run alone.
  await byGit?.ended
  const home = emptyFolder(temporary, 'home')
  const isInstalled = step('install into an empty folder', () => {
    run('npm', [...installing, packed], { cwd: home })
    const brought = peers.filter((name) => existsSync(join(home, 'node_modules', name)))
    if (brought.length > 0) throw new Error(`npm installed optional peer dependencies: ${brought}`)
    return tryInstalled(home)
  })
  step('adapters with the lowest and newest libraries', () =>
    run('node', ['scripts/package/check-adapters.mjs', packed], { timeout: 600_000 }).trim(),
  )
  step('the NestJS recipe', () =>
    run('node', ['scripts/package/check-nest.mjs', packed], { timeout: 600_000 }).trim(),
  )
  step('a cache shared by NestJS and by Nitro processes', () =>
    run('node', ['scripts/package/check-shared-caches.mjs', packed], { timeout: 600_000 }).trim(),
  )
  if (isInstalled) for (const line of lines) step(`Node ${line}`, () => tryLine(line, home))
}

if (byGit === undefined) say('  skip  install by git URL: this is not a git clone')
else {
  const [status] = await byGit.ended
  step('install by git URL', () => {
    if (status !== 0) throw new Error(`npm exited with ${status}\n${byGit.said.join('')}`)
    return tryInstalled(byGit.folder)
  })
}

/**
 * Fetches the pinned release of a major version of Node.js, and runs the program and the command line with
 * it.
 */
function tryLine(line, home) {
  const node = fetchNode(line, temporary)
  const said = run(node, ['consumer.mjs'], { cwd: home, timeout: 120_000 })
  const dist = join(home, 'node_modules', 'ringspun', 'dist')
  run(node, [join(dist, 'cli', 'main.js'), '--version'], { cwd: home })
  // One assumption shares memory between this Node and the one that runs this script.
  const env = { ...process.env, OTHER_NODE: process.execPath }
  const assumed = run(node, [join(root, 'test', 'assumptions', 'run.mjs'), dist], { env })
  // How threads find and wake each other differs most between versions. CI already runs the system
  // tests on the version that runs this script.
  const vitest = join(root, 'node_modules', 'vitest', 'vitest.mjs')
  const isOwn = line === process.versions.node.split('.')[0]
  const isOuter = line === lines[0] || line === lines.at(-1)
  const files = [...(isOwn ? [] : ['system']), ...(isOuter ? ['long'] : [])].flatMap((kind) => [
    `test/scenarios/application/attached-threads.${kind}.test.ts`,
    `test/runtime/threads/doorbell.${kind}.test.ts`,
  ])
  if (values['thread-tests'] && files.length > 0) run(node, [vitest, 'run', ...files])
  return `${said.trim()}; ${assumed.trim()}`
}

rmSync(temporary, { recursive: true, force: true })
process.exitCode = failures.length === 0 ? 0 : 1
