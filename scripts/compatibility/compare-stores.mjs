// Prints a table that compares how frameworks behave with their own store and with ringspun's, option by
// option. Exits with 1 if they differ in a way that docs/guides/adapters.md does not mention. To compare a
// single framework, run for example `node scripts/compatibility/compare-stores.mjs express-session`.
//
// The script installs the built package and the newest version of each framework into an empty directory, and
// copies scripts/compatibility/frameworks/ there. Each of those files is a user program that imports both by
// name. It exports `name` and `rows()`, which returns a list of `{ option, own, ours, documented }`. `own`
// and `ours` describe the observed behavior, and `documented` quotes the words of the guide that describe the
// difference, if there is one.
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const react = ['react@19', 'react-dom@19']
/** The files in scripts/compatibility/frameworks/, and the packages that each needs. */
const frameworks = {
  'express-session': ['express-session'],
  'fastify-session': ['fastify', '@fastify/cookie', '@fastify/session'],
  'next-16': ['next@16', ...react],
  'next-15': ['next-15@npm:next@15', ...react],
  'rate-limit': ['express', 'express-rate-limit', 'fastify', '@fastify/rate-limit'],
  undici: ['undici'],
}
const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(frameworks)
const names = wanted.filter((name) =>
  existsSync(join(root, 'scripts/compatibility/frameworks', `${name}.mjs`)),
)
if (names.length < wanted.length)
  throw new Error(`scripts/compatibility/frameworks/ has only ${names.join(', ')}`)

const words = (text) => text.replaceAll(/\s+/g, ' ')
const manual = words(readFileSync(join(root, 'docs/guides/adapters.md'), 'utf8'))
const cell = (text) => words(String(text)).replaceAll('|', '\\|')
const home = mkdtempSync(join(tmpdir(), 'ringspun-compare-'))
let undocumented = 0
try {
  writeFileSync(join(home, 'package.json'), '{ "private": true, "type": "module" }')
  const packages = [...new Set(names.flatMap((name) => frameworks[name])), root]
  // Next.js needs its large optional packages only to build, and nothing is built here. Scripts are ignored,
  // because npm would otherwise run `prepare` in this clone.
  const installing = [
    'install',
    '--no-audit',
    '--no-fund',
    '--legacy-peer-deps',
    '--omit=optional',
    '--ignore-scripts',
    ...packages,
  ]
  const { status, stderr } = spawnSync('npm', installing, { cwd: home, encoding: 'utf8' })
  if (status !== 0) throw new Error(stderr)
  cpSync(join(root, 'scripts/compatibility/frameworks'), home, { recursive: true })
  process.stdout.write('| framework | option | own store | ringspun | difference |\n|---|---|---|---|---|\n')
  for (const file of names) {
    const { name, rows } = await import(pathToFileURL(join(home, `${file}.mjs`)).href)
    for (const { option, own, ours, documented } of await rows()) {
      const isSame = own === ours
      const isTold = typeof documented === 'string' && manual.includes(words(documented))
      if (!isSame && !isTold) undocumented++
      const difference = isSame ? '' : isTold ? documented : 'NOT DOCUMENTED'
      process.stdout.write(`| ${[name, option, own, ours, difference].map(cell).join(' | ')} |\n`)
    }
  }
} finally {
  rmSync(home, { recursive: true, force: true })
}
process.stdout.write(`\n${undocumented} differences that docs/guides/adapters.md does not tell of\n`)
process.exit(undocumented === 0 ? 0 : 1)
