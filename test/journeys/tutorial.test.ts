// Follows the README and docs/getting-started.md as a reader would: saves their files, and types their
// commands. Only the ports differ, because the servers take free ones.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, inject, test } from 'vitest'
import { blocksOf, promisedOutput, textOf } from '../docs/pages.js'
import { Project, privateCopy, usesEveryCore } from './project.js'

const page = 'docs/getting-started.md'
const files = Object.fromEntries(blocksOf(page, 'ts').map((text) => [/^\/\/ (\S+)\n/.exec(text)?.[1], text]))
const [first] = blocksOf('README.md', 'js')
const linesOf = (output) => output.trimEnd().split('\n')
const click = (url) => fetch(`${url}/docs`, { redirect: 'manual' })

async function compiledTutorial(more = {}) {
  const project = new Project(
    { ...files, ...more, 'tsconfig.json': blocksOf(page, 'json').join('') },
    privateCopy,
  )
  expect(await project.run('npx tsc')).toBe('')
  return project
}

test("the README's program runs on a new, an open and a closed directory", async () => {
  const project = new Project({ 'first.mjs': first }, privateCopy)
  for (const state of ['new', 'open', 'closed']) {
    if (state === 'closed') await project.run('ringspun stop --dir ./data')
    expect(linesOf(await project.run('node first.mjs')), state).toEqual(promisedOutput(first))
  }
})

test("the holder of the README's program runs three nodes, or one per thread with `threads`", async () => {
  const project = new Project({ 'first.mjs': first }, privateCopy)
  await project.run('node first.mjs')
  const { nodes } = JSON.parse(await project.run('ringspun status --json --dir ./data'))
  expect(nodes).toHaveLength(usesEveryCore ? Math.max(3, Math.min(inject('installation').cores, 16)) : 3)
})

test("without its directory, the README's program writes no file", async () => {
  const project = new Project({ 'first.mjs': first.replace(/open\(.+\)/, 'open()') })
  expect(linesOf(await project.run('node first.mjs'))).toEqual(promisedOutput(first))
  expect(linesOf(await project.run('ls -A'))).toEqual(['first.mjs', 'node_modules', 'package.json'])
})

test('the tutorial works from its first step to its last', async () => {
  expect(Object.keys(files).join(' ')).toBe(
    'store.ts shorten.ts add.ts list.ts title.ts redesign.ts server.ts script.ts',
  )
  const project = await compiledTutorial()
  for (const name of ['add', 'list', 'title', 'redesign', 'script', 'script'])
    expect(linesOf(await project.run(`node dist/${name}.js`))).toEqual(promisedOutput(files[`${name}.ts`]))
  expect(await project.run('node dist/add.js')).toMatch(/^false\nfalse\nfalse\n/)

  const servers = [project.start('node dist/server.js 0'), project.start('node dist/server.js 0')]
  for (const [index, server] of servers.entries()) {
    const [url] = await server.printed(/http:\S+/)
    const response = await click(url)
    expect(response.headers.get('location')).toBe('https://example.com/docs')
    expect(await response.text()).toBe(`click ${index + 1}\n`)
    expect((await fetch(`${url}/`)).status).toBe(404)
  }

  const outputs = []
  for (const [, command] of textOf(page).matchAll(/^ {4}(npx ringspun .+)$/gm))
    outputs.push(await project.run(command, { stderr: /^2 keys exported / }))
  expect(outputs).toEqual([expect.stringMatching(/\bup\b/), expect.stringContaining('example.com/blog')])
  for (const server of servers) expect(await server.stop()).toBe(0)
})

test.each([
  ['as it is', ''],
  ['if it clears its cache at startup', 'await titles.clear()'],
])("nodemon restarts the tutorial's server only after an edit, %s", async (_, line) => {
  const project = await compiledTutorial({ 'store.ts': files['store.ts'] + line })
  await project.run('node dist/add.js')
  // The first counter ever is recorded in the directory's list of features, which restarts nodemon once.
  const server = project.start('node dist/server.js 0')
  await (await click((await server.printed(/http:\S+/))[0])).text()
  await server.stop()
  // The first start finds a closed directory, and the second an open one.
  await project.run('ringspun stop --dir ./data')
  const nodemon = project.start('nodemon dist/server.js 0')
  for (const starts of [1, 2]) {
    if (starts === 2) project.write('edited.js', '')
    await nodemon.printed(new RegExp(`(starting \`[^]+?(http:|restarting)[^]*){${starts}}`))
    // nodemon reacts to a change within a second. Only waiting can show that it does not.
    await sleep(2_500)
    const { stdout } = nodemon.output
    expect(stdout.match(/starting `/g), stdout).toHaveLength(starts)
    expect(await (await click(stdout.match(/http:\S+/g).at(-1))).text()).toBe(`click ${starts + 1}\n`)
  }
  await nodemon.stop()
})
