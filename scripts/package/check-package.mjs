// Checks the package as users receive it, and exits with 1 if any step fails:
// - Packs it, and lints the tarball.
// - Installs the tarball into one empty directory and the commit's git URL into another, and uses both as a
//   library and as a command.
// - Tries the adapters with the oldest and newest versions of their libraries
//   (scripts/package/check-adapters.mjs).
// - Runs the guides' NestJS and Nitro recipes (check-nest.mjs and check-shared-caches.mjs).
// - Runs the checks in test/assumptions against the installed build.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { emptyFolder, installing, pack, root, run, say } from './tools.mjs'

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
    'es2025',
    '--lib',
    'es2025,esnext.disposable',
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
  if (isInstalled) step(`assumptions on Node.js ${process.versions.node}`, () => tryAssumptions(home))
}

if (byGit === undefined) say('  skip  install by git URL: this is not a git clone')
else {
  const [status] = await byGit.ended
  step('install by git URL', () => {
    if (status !== 0) throw new Error(`npm exited with ${status}\n${byGit.said.join('')}`)
    return tryInstalled(byGit.folder)
  })
}

/** Runs the command line's ES module, and checks what ringspun assumes about Node.js and the stores. */
function tryAssumptions(home) {
  const dist = join(home, 'node_modules', 'ringspun', 'dist')
  run('node', [join(dist, 'cli', 'main.js'), '--version'], { cwd: home })
  return run('node', [join(root, 'test', 'assumptions', 'run.mjs'), dist]).trim()
}

rmSync(temporary, { recursive: true, force: true })
process.exitCode = failures.length === 0 ? 0 : 1
