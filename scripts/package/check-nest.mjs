// Checks the NestJS recipe of docs/guides/jobs.md against the real packages. For each supported
// major version, it installs NestJS and the packed package into an empty folder, compiles the recipe with
// scripts/package/consumer-nest-module.ts, and runs scripts/package/consumer-nest.mjs. No Redis client is
// installed there. scripts/package/check-package.mjs runs it with the packed file: `node
// scripts/package/check-nest.mjs ringspun-0.10.0.tgz`.

import { execFile } from 'node:child_process'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { pinned } from './versions.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const packed = resolve(process.argv[2])
const sets = {
  'NestJS 11': ['@nestjs/common@11.2.16', '@nestjs/core@11.2.16', '@nestjs/bullmq@11.0.5', 'bullmq@6.4.0'],
  'NestJS 12': ['@nestjs/common', '@nestjs/core', '@nestjs/bullmq', 'bullmq'].map(pinned),
}
const others = ['reflect-metadata', 'rxjs', '@types/node'].map(pinned)
const compilerOptions = {
  module: 'nodenext',
  target: 'es2025',
  types: ['node'],
  strict: true,
  skipLibCheck: true,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
}
const page = readFileSync(join(root, 'docs/guides/jobs.md'), 'utf8')
const recipe = [...page.matchAll(/^```ts\n\/\/ (\S+)\n([\s\S]+?)^```$/gm)]
const run = promisify(execFile)
const temporary = mkdtempSync(join(tmpdir(), 'ringspun-nest-'))
process.once('exit', () => rmSync(temporary, { recursive: true, force: true }))

async function check(name, packages) {
  const cwd = mkdtempSync(join(temporary, 'app-'))
  writeFileSync(join(cwd, 'package.json'), '{ "private": true, "type": "module" }')
  writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
  const options = ['--no-audit', '--no-fund', '--legacy-peer-deps']
  await run('npm', ['install', ...options, ...packages, ...others, packed], { cwd })
  for (const [, file, text] of recipe) writeFileSync(join(cwd, file), text)
  copyFileSync(join(root, 'scripts/package/consumer-nest-module.ts'), join(cwd, 'mail.module.ts'))
  copyFileSync(join(root, 'scripts/package/consumer-nest.mjs'), join(cwd, 'main.mjs'))
  await run(process.execPath, [join(root, 'node_modules/typescript/bin/tsc'), '-p', '.'], { cwd })
  const { stdout } = await run(process.execPath, ['main.mjs'], { cwd, timeout: 180_000 })
  // The holder outlives the program, and would write to the directory during its removal.
  await run(process.execPath, ['node_modules/ringspun/dist/cli/main.js', 'stop', '--dir', 'data'], { cwd })
  process.stdout.write(`${name}: ${stdout}`)
}

await Promise.all(Object.entries(sets).map(([name, packages]) => check(name, packages)))
