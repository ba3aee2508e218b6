// Installs the packed package on each platform of platforms.mjs, runs consumer-scenarios.mjs there, and
// checks that the results match the table in scripts/package/platforms.md. A platform whose tools cannot be
// installed is reported as skipped. Exits with 1 if a scenario fails or the table differs.
//
//     npm run build && node scripts/package/check-platforms.mjs [--tarball FILE] [PLATFORM...]
//
// The platform `native` is this machine, on any operating system, and runs only if it is named. With
// --tarball, the script needs neither a build nor the project's dependencies.

import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { native, platforms, scenarios, stopWine } from './platforms.mjs'
import { emptyFolder, pack, root, say } from './tools.mjs'

const { values, positionals } = parseArgs({
  options: { tarball: { type: 'string' } },
  allowPositionals: true,
})
const choices = { ...platforms, native }
const names = positionals.length > 0 ? positionals : Object.keys(platforms)
if (!names.every((name) => Object.hasOwn(choices, name))) {
  say(`usage: check-platforms.mjs [--tarball FILE] [${Object.keys(choices).join('|')}]...`)
  process.exit(64)
}

const page = 'scripts/package/platforms.md'
const columns = ['Store', 'First program', 'Threads', 'Two processes', '`kill -9`', 'Backup', '`stop`']
const rowOf = (cells) => `| ${cells.join(' | ')} |`

/** Returns the rows of the documented table by their first cell. */
function documentedRows() {
  // The formatter pads the cells with spaces.
  const lines = readFileSync(join(root, page), 'utf8').replace(/ +/g, ' ').split('\n')
  const header = lines.indexOf(rowOf(['Platform', ...columns]))
  if (header < 0) throw new Error(`${page} has no table with the columns ${columns.join(', ')}`)
  const rows = lines.slice(header + 2, lines.indexOf('', header))
  return new Map(rows.map((row) => [row.split('|')[1].trim(), row]))
}

const temporary = mkdtempSync(join(tmpdir(), 'ringspun-platforms-'))
const toolsFolder = join(temporary, 'tools')
mkdirSync(toolsFolder)
process.once('exit', () => {
  stopWine(toolsFolder)
  rmSync(temporary, { recursive: true, force: true, maxRetries: 10 })
})

const documented = documentedRows()
const tarball = values.tarball === undefined ? pack(temporary) : resolve(values.tarball)

/** Returns the outcome and its details. */
function check(name) {
  const { title, tools, start, expected } = choices[name]
  let fetched
  try {
    fetched = tools(toolsFolder)
  } catch (error) {
    return ['skipped', `${title}: ${error.message.trim().slice(0, 500)}`]
  }
  const project = emptyFolder(temporary, name)
  copyFileSync(join(root, 'scripts/package', scenarios), join(project, scenarios))
  try {
    const results = JSON.parse(/^results (.*)$/m.exec(start(fetched, project, tarball))?.[1] ?? '{}')
    const row = rowOf([title, ...columns.map((column) => results[column] ?? 'No result')])
    const wanted = expected ? rowOf([title, ...columns.map(expected)]) : documented.get(title)
    if (row === wanted) return ['ok', row]
    return ['FAILED', `${row}\n${expected ? 'expected' : `${page} says`}: ${wanted}`]
  } catch (error) {
    return ['FAILED', `${title}: ${error.message}`]
  }
}

const counts = { ok: 0, skipped: 0, FAILED: 0 }
const titles = Object.values(platforms).map(({ title }) => title)
for (const title of [...documented.keys()].filter((each) => !titles.includes(each))) {
  say(`FAILED   ${page} lists "${title}", which this script does not test`)
  counts.FAILED++
}
for (const name of names) {
  const start = performance.now()
  const [outcome, details] = check(name)
  counts[outcome]++
  say(`${outcome.padEnd(8)} ${details} (${Math.round((performance.now() - start) / 1_000)} s)`)
}
say(`platforms: ${counts.ok} ok, ${counts.skipped} skipped, ${counts.FAILED} failed`)
process.exitCode = counts.FAILED === 0 ? 0 : 1
