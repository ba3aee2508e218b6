// Runs BullMQ's own backend-neutral tests against ringspun/bullmq, and prints how many of them pass:
//
//     node scripts/compatibility/check-bullmq.mjs CHECKOUT [FILE...] [--option-of-vitest...]
//
// CHECKOUT is a clone of github.com/taskforcesh/bullmq. Its tests run in a temporary folder, against the
// version of BullMQ that is installed here. APP names another build of ringspun to test.

import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const [checkout, ...rest] = process.argv.slice(2)
const flags = rest.filter((each) => each.startsWith('-'))
const chosen = rest.filter((each) => !each.startsWith('-'))
if (checkout === undefined)
  throw new Error('usage: node scripts/compatibility/check-bullmq.mjs CHECKOUT [FILE...]')
const neutral = `bulk clean concurrency deduplication delay events flow getters job job_scheduler
  job_scheduler_stress metrics obliterate pause queue rate_limiter stalled_jobs worker`.split(/\s+/)
const dist = pathToFileURL(join(resolve(process.env.APP ?? root), 'dist')).href

const setup = `
import { mkdtempSync } from 'node:fs'
import { Socket } from 'node:net'
import { setDefaultBackendFactory } from 'bullmq'
import { afterAll } from 'vitest'
import { Cluster } from '${dist}/index.js'
import { bullmq } from '${dist}/adapters/bullmq.js'
import { setConnectionFactory } from './tests/utils/connection-factory'

// A test that needs Redis itself must fail, and not reach a server on the default port.
Socket.prototype.connect = () => { throw new Error('this test needs Redis') }
const ignored = ['connect', 'disconnect', 'quit', 'duplicate', 'on', 'once', 'off', 'removeListener']
const connection = Object.fromEntries(ignored.map((name) => [name, () => connection]))
setConnectionFactory(() => connection)
const cluster = await Cluster.open({ dir: mkdtempSync('data-'), nodes: 3, log() {} })
setDefaultBackendFactory(await bullmq(cluster))
afterAll(() => cluster.close())
`

function prepare(folder) {
  const write = (path, text) => writeFileSync(join(folder, path), text)
  cpSync(join(checkout, 'tests'), join(folder, 'tests'), { recursive: true })
  const { devDependencies } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'))
  const helpers = ['sinon', 'rrule', 'progress', 'moment'].map((name) => `${name}@${devDependencies[name]}`)
  write('package.json', '{}')
  execFileSync('npm', ['install', '--silent', '--no-audit', '--ignore-scripts', ...helpers], { cwd: folder })
  for (const name of ['bullmq', 'ioredis', 'vitest'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name))
  mkdirSync(join(folder, 'src'))
  for (const name of ['classes', 'enums', 'interfaces', 'types', 'utils'])
    write(`src/${name}.ts`, "export * from 'bullmq'")
  write('src/version.ts', "export { version } from 'bullmq/dist/cjs/version.js'")
  write('setup.ts', setup)
  const test = {
    include: (chosen.length > 0 ? chosen : neutral).map((name) => `tests/${name}.test.ts`),
    setupFiles: ['./setup.ts'],
    globals: true,
    testTimeout: 20_000,
    hookTimeout: 20_000,
    maxWorkers: 2,
  }
  const external = '[/\\/dist\\//]'
  write(
    'vitest.config.mjs',
    `export default { test: { ...${JSON.stringify(test)}, server: { deps: { external: ${external} } } } }`,
  )
}

/** Vitest's JSON report has only a placeholder for the error of a test that timed out. */
function reasonOf(failure) {
  return failure.includes('STACK_TRACE_ERROR') ? 'timed out' : failure.split('\n', 2).join(' ').slice(0, 300)
}

const folder = mkdtempSync(join(tmpdir(), 'ringspun-bullmq-'))
try {
  prepare(folder)
  const vitest = join(root, 'node_modules/vitest/vitest.mjs')
  spawnSync(process.execPath, [vitest, 'run', '--reporter=json', '--outputFile=report.json', ...flags], {
    cwd: folder,
  })
  const report = JSON.parse(readFileSync(join(folder, 'report.json'), 'utf8'))
  for (const { name, message, assertionResults } of report.testResults) {
    if (message) console.log(`${name}: ${message}`)
    for (const { status, fullName, failureMessages } of assertionResults)
      if (status === 'failed') console.log(`${fullName}\n    ${reasonOf(String(failureMessages?.[0]))}`)
  }
  console.log(`${report.numPassedTests} of ${report.numPassedTests + report.numFailedTests} tests pass`)
} finally {
  rmSync(folder, { recursive: true, force: true })
}
