// Checks the adapters against the oldest and the newest supported versions of their peer dependencies. It
// installs each set, along with the tarball, into an empty directory. There it runs the programs from the
// guides on adapters and jobs, and scripts/package/consumer-adapters.mjs. scripts/package/check-package.mjs
// calls it like this:
//
//     node scripts/package/check-adapters.mjs ringspun-0.10.0.tgz
import { execFile } from 'node:child_process'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { oldestTested } from '../../dist/adapters/peer-versions.js'
import { pinned } from './versions.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const packed = resolve(process.argv[2])
const peers = Object.entries(oldestTested)
const sets = {
  lowest: peers.map(([name, version]) => `${name}@${version}`),
  newest: peers.map(([name]) => pinned(name)),
}
/** Further packages that these libraries or the programs need. */
const others = ['fastify', '@fastify/cookie', 'react', 'react-dom', '@nats-io/transport-node'].map(pinned)
const manual = ['adapters', 'jobs']
  .map((page) => readFileSync(join(root, `docs/guides/${page}.md`), 'utf8'))
  .join('\n')
const programs = [...manual.matchAll(/^```js\n([\s\S]+?)^```$/gm)].map(([, text]) => text)
const run = promisify(execFile)
const temporary = mkdtempSync(join(tmpdir(), 'ringspun-adapters-'))
process.once('exit', () => rmSync(temporary, { recursive: true, force: true }))

async function install(name) {
  const folder = mkdtempSync(join(temporary, `${name}-`))
  writeFileSync(join(folder, 'package.json'), '{ "private": true, "type": "module" }')
  // Next.js needs its large optional packages only to build, and nothing is built here.
  const options = ['--no-audit', '--no-fund', '--omit=optional', '--legacy-peer-deps']
  await run('npm', ['install', ...options, ...sets[name], ...others, packed], {
    cwd: folder,
  })
  return folder
}

async function check(name, folder) {
  for (const text of programs) {
    writeFileSync(join(folder, 'program.mjs'), text)
    const { stdout } = await run(process.execPath, ['program.mjs'], { cwd: folder, timeout: 120_000 })
    const promised = [...text.matchAll(/^\s*console\.log\(.+\) \/\/ (.+)$/gm)].map(([, comment]) => comment)
    if (stdout.trimEnd() !== promised.join('\n'))
      throw new Error(`${name}: printed ${stdout}, expected ${promised}`)
  }
  copyFileSync(join(root, 'scripts/compatibility/frameworks/next-rows.mjs'), join(folder, 'next-rows.mjs'))
  copyFileSync(join(root, 'scripts/package/consumer-adapters.mjs'), join(folder, 'consumer-adapters.mjs'))
  const options = { cwd: folder, timeout: 240_000 }
  const { stdout } = await run(process.execPath, ['consumer-adapters.mjs'], options)
  process.stdout.write(`${name}: ${programs.length} examples from the guides, ${stdout}`)
}

const names = Object.keys(sets)
const folders = await Promise.all(names.map(install))
await Promise.all(names.map((name, index) => check(name, folders[index])))
