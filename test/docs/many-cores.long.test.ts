// On a machine with 16 cores, the README, the tutorial and `npm start` create three nodes. They share one
// ./data in any order and without a warning, even if it has another number of nodes.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { checkClusterOptions } from '../../dist/client/arguments/options.js'
import { fakeCores, install } from '../../scripts/upgrades/releases.mjs'
import { folderOfFile } from '../support/end-of-file.js'
import { withoutSlowWarnings } from '../support/slow-warnings.js'
import { blocksOf, root, textOf } from './pages.js'

const app = folderOfFile('ringspun-cores-')
const command = join(install(app, [fakeCores(16)]), 'dist/cli/main.cjs')
const opensIn = (file) => textOf(file).match(/Cluster\.open\((\{.*?\})?\)/gs) ?? []
const programWith = (call) => `import { Cluster } from 'ringspun'; await (await ${call}).close()`
const programs = {
  README: blocksOf('README.md', 'js')[0],
  tutorial: programWith(opensIn('docs/getting-started.md')[0]),
  'four nodes': programWith("Cluster.open({ dir: './data', shared: true, nodes: 4 })"),
}
const serveArguments = /serve .+/.exec(JSON.parse(textOf('package.json')).scripts.start)[0].split(' ')

test.each([
  ['README, npm start, tutorial', 3],
  ['npm start, README', 3],
  ['four nodes, README, npm start, stop, tutorial', 4],
])('the steps "%s" leave %i nodes, and log no warning', async (steps, nodes) => {
  const cwd = mkdtempSync(join(app, 'project-'))
  const node = (...args) => promisify(execFile)(process.execPath, args, { cwd })
  const stop = () => node(command, 'stop', '--dir', './data')
  onTestFinished(stop)
  let log = ''
  for (const step of steps.split(', ')) {
    if (step === 'npm start') {
      const server = spawn(process.execPath, [command, ...serveArguments, '--port', '0', '--quiet'], { cwd })
      server.stderr.on('data', (text) => (log += text))
      const [line] = await Promise.race([once(server.stdout, 'data'), once(server, 'close')])
      expect(String(line), log).toContain(` nodes=${nodes} `)
    } else {
      const { stderr } = await (step === 'stop' ? stop() : node('--input-type=module', '-e', programs[step]))
      log += stderr
    }
  }
  expect(JSON.parse(readFileSync(join(cwd, 'data/ringspun.json'), 'utf8')).nodes).toBe(nodes)
  expect(withoutSlowWarnings(log.replace(/^\S+ warn /gm, 'ringspun warn: '))).toBe('')
})

test('the default on that machine is three nodes, or one per thread', async () => {
  const { nodesDefault } = await import(join(command, '../../client/arguments/default-sizes.js'))
  expect([undefined, 16].map((threads) => nodesDefault(undefined, threads, 2 ** 34))).toEqual([3, 16])
})

test('every cluster of the README, the tutorial and the examples has the default size', () => {
  const examples = readdirSync(join(root, 'examples'), { recursive: true }).filter((name) =>
    name.endsWith('.mjs'),
  )
  const calls = [
    'README.md',
    'docs/getting-started.md',
    ...examples.map((name) => `examples/${name}`),
  ].flatMap(opensIn)
  const servers = textOf('README.md').match(/^ +npx ringspun serve.*/gm) ?? []
  expect(calls.length).toBeGreaterThan(10)
  expect(checkClusterOptions({ threads: 0 }).nodes).toBe(3)
  expect([...calls, ...servers].filter((call) => /(nodes|threads):? [1-9]/.test(call))).toEqual([])
})
