// Uses ringspun under Jest, Piscina and Next.js, with only the configuration that the manual shows.

import { renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { blocksOf, promisedOutput } from '../docs/pages.js'
import { freePort } from '../server/real-redis.js'
import { Project, privateCopy, program } from './project.js'

const [first] = blocksOf('README.md', 'js')
/** The README's program as the body of a function that takes `Cluster` and `console`. */
const firstBody = first.replace(/^import .+/, '')
const jestReport = /^(PASS |Test Suites: |Tests: |Snapshots: |Time: |Ran all test suites| +✓ )/

test.each([
  ['jsdom', blocksOf('docs/guides/testing.md', 'json').find((block) => block.includes('jsdom'))],
  ['fake timers', '{ "fakeTimers": { "enableGlobally": true } }'],
])('Jest passes its tests with %s', async (_, configuration) => {
  const suite = `${program('jest.cjs')}
    test('the README', async () => {
      const lines = []
      const console = { log: (value) => lines.push(require('node:util').inspect(value)) }
      ${firstBody}
      expect(lines).toEqual(${JSON.stringify(promisedOutput(first))})
    })`
  const files = { 'package.json': `{ "jest": ${configuration} }`, 'users.test.js': suite }
  const jest = new Project(files, privateCopy).start('jest', { stderr: jestReport })
  await expect.poll(() => jest.output.stderr, { timeout: 120_000 }).toContain('Tests: ')
  expect(jest.output.stderr).toMatch(/Tests: +3 passed, 3 total/)
  expect([await jest.exited, jest.output.stdout]).toEqual([0, ''])
})

test('a Piscina worker between tasks delays no other thread', async () => {
  const source = program('pool.mjs')
  const output = await new Project({ 'pool.mjs': source }).run('node pool.mjs')
  expect(output.trimEnd().split('\n')).toEqual(promisedOutput(source))
})

test("a standalone Next.js build, traced with webpack, runs the README's program", async () => {
  const files = {
    'next.config.mjs': "export default { output: 'standalone', serverExternalPackages: ['ringspun'] }",
    'app/route.js': `import { inspect } from 'node:util'
      import { Cluster } from 'ringspun'
      export async function GET() {
        const lines = []
        const console = { log: (value) => lines.push(inspect(value)) }
        ${firstBody}
        return Response.json(lines)
      }`,
  }
  const project = new Project(files, privateCopy)
  await project.run('next build --webpack')
  // A container has only the traced files.
  rmSync(join(project.dir, 'node_modules'), { recursive: true })
  renameSync(join(project.dir, '.next/standalone'), join(project.dir, 'image'))
  const port = await freePort()
  const server = project.start(`env HOSTNAME=127.0.0.1 PORT=${port} node image/server.js`)
  await server.printed(/Ready/)
  const response = await fetch(`http://127.0.0.1:${port}/`)
  expect(await response.text(), server.output.stderr).toBe(JSON.stringify(promisedOutput(first)))
  await server.stop()
  await project.run(`${project.command} stop --dir image/data`)
}, 300_000)
