// Follows docs/getting-started.md as a reader would: saves its files, compiles them with its tsconfig.json,
// and runs each step against the built package.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { blocksOf, promisedOutput, root, textOf } from './pages.js'

const page = 'docs/getting-started.md'
const files = new Map(blocksOf(page, 'ts').map((text) => [/^\/\/ (\w+)\.ts\n/.exec(text)?.[1], text]))
let dir: string

async function node(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, args, { cwd: dir })).stdout
}

async function startServer() {
  const server = spawn(process.execPath, ['dist/server.js', '0'], {
    cwd: dir,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void server.kill('SIGKILL'))
  const [url] = (await once(createInterface(server.stdout), 'line')) as [string]
  return { server, url }
}

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'ringspun-tutorial-'))
  mkdirSync(join(dir, 'node_modules'))
  symlinkSync(root, join(dir, 'node_modules/ringspun'), 'junction')
  symlinkSync(join(root, 'node_modules/@types'), join(dir, 'node_modules/@types'), 'junction')
  writeFileSync(join(dir, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(dir, 'tsconfig.json'), blocksOf(page, 'json').join(''))
  for (const [name, text] of files) writeFileSync(join(dir, `${name}.ts`), text)
  const errors = await node(join(root, 'node_modules/typescript/bin/tsc')).catch(({ stdout }) => stdout)
  expect(errors).toBe('')
}, 120_000)

// The holder process exits when its directory is deleted.
afterAll(() => rmSync(dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 }))

test('the tutorial works from its first step to its last', async () => {
  expect([...files.keys()]).toEqual(['store', 'shorten', 'add', 'list', 'title', 'server'])
  for (const name of ['add', 'list', 'title']) {
    const output = await node(`dist/${name}.js`)
    expect(output.trimEnd().split('\n')).toEqual(promisedOutput(files.get(name) as string))
  }
  expect(await node('dist/add.js')).toMatch(/^false\nfalse\nfalse\n/)

  const servers = [await startServer(), await startServer()]
  for (const [index, { url }] of servers.entries()) {
    const response = await fetch(`${url}/docs`, { redirect: 'manual' })
    expect(response.headers.get('location')).toBe('https://example.com/docs')
    expect(await response.text()).toBe(`click ${index + 1}\n`)
    expect((await fetch(`${url}/`)).status).toBe(404)
  }

  const outputs: string[] = []
  for (const [, command = ''] of textOf(page).matchAll(/^ {4}npx ringspun (.+)$/gm))
    outputs.push(await node(join(root, 'dist/cli/main.js'), ...command.split(' ')))
  expect(outputs).toEqual([expect.stringMatching(/\bup\b/), expect.stringContaining('example.com/blog')])

  for (const { server } of servers) {
    server.kill('SIGINT')
    expect(await once(server, 'exit')).toEqual([0, null])
  }
}, 300_000)
