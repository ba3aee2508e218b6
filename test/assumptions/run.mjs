// Checks ringspun's assumptions about its platform against a build, using the current version of Node.js.
// Each check runs in its own process. scripts/package/check-package.mjs runs them on the installed package.
//
//     node run.mjs <dist>          runs all checks, and exits with 1 if one fails
//     node run.mjs <dist> <name>   runs one check in this process, and prints its result as JSON

import { spawnSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { memoryChecks } from './memory.mjs'
import { storeChecks } from './stores.mjs'
import { threadChecks } from './threads.mjs'
import { waitingChecks } from './waiting.mjs'

const checks = [...threadChecks, ...waitingChecks, ...memoryChecks, ...storeChecks]
const [dist, name] = process.argv.slice(2)
const say = (text) => process.stdout.write(`${text}\n`)

async function runOne(check) {
  const url = (module) => pathToFileURL(join(resolve(dist), module)).href
  try {
    const result = await check.run({ url, load: (module) => import(url(module)) })
    say(JSON.stringify({ holds: true, ...result }))
  } catch (error) {
    say(JSON.stringify({ holds: false, reason: error.stack }))
    process.exitCode = 1
  }
}

function runAll() {
  let held = 0
  const skips = []
  for (const check of checks) {
    const args = [fileURLToPath(import.meta.url), dist, check.name]
    const { stdout, stderr, status, signal } = spawnSync(process.execPath, args, {
      encoding: 'utf8',
      timeout: 60_000,
    })
    const last = stdout.trim().split('\n').at(-1) ?? ''
    const result = status === 0 && last.startsWith('{') ? JSON.parse(last) : undefined
    if (result?.skipped !== undefined) skips.push(`${check.name} (${result.skipped})`)
    else if (result?.holds) held++
    else {
      say(`does not hold: ${check.title}: ${status ?? signal}\n${last}\n${stderr}`)
      process.exitCode = 1
    }
  }
  const left = skips.length === 0 ? '' : `, skipped: ${skips.join(', ')}`
  say(`node ${process.versions.node}: ${held} of ${checks.length} assumptions hold${left}`)
}

if (name === undefined) runAll()
else await runOne(checks.find((check) => check.name === name))
