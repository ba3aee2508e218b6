// Replays the Dockerfiles of docs/operations/containers.md in a folder, for a project that was created with
// the README's commands. The steps run with the image's version of Node.js, but on this machine's C library.

import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { beforeAll, expect, inject, onTestFinished, test } from 'vitest'
import { fetchNode } from '../../scripts/package/fetch-node.mjs'
import { run } from '../../scripts/package/tools.mjs'
import { fakeCores, patch } from '../../scripts/upgrades/releases.mjs'
import { blocksOf, promisedOutput, textOf } from '../docs/pages.js'
import { folderOfFile } from '../support/end-of-file.js'

const page = 'docs/operations/containers.md'
const [debian, alpine, ...others] = blocksOf(page, 'dockerfile').filter((text) => text.startsWith('FROM'))
const ignored = blocksOf(page, 'gitignore')[0].split('\n')
const [server] = blocksOf('README.md', 'js')
const folder = folderOfFile('ringspun-images-')
const project = join(folder, 'my-project')
const npm = {
  npm_config_audit: 'false',
  npm_config_prefer_offline: 'true',
  npm_config_update_notifier: 'false',
}
const runtimes = {}

beforeAll(() => {
  const { tarball } = inject('installation')
  const clone = join(folder, 'ringspun')
  cpSync(tarball, join(clone, basename(tarball)))
  const [, commands] = /npm pack\n((?: {4}.+\n)+)/.exec(textOf('README.md'))
  run('sh', ['-ec', commands], {
    cwd: clone,
    env: { ...process.env, ...npm, npm_config_package_lock_only: 'true' },
  })
  // A build can read nothing outside the project, and must not copy the developer's packages or data.
  rmSync(clone, { recursive: true })
  for (const name of ['node_modules/rocksdb/prebuilds/other', 'data'])
    mkdirSync(join(project, name), { recursive: true })
  writeFileSync(join(project, 'server.mjs'), server)
})

/** Returns the image's command, with its folder and environment. An unknown instruction fails the test. */
function build(dockerfile) {
  const image = { cwd: mkdtempSync(join(folder, 'image-')), env: { ...process.env, ...npm }, command: [] }
  const top = image.cwd
  const instructions = {
    FROM(name) {
      const [, version] = /^node:(\d+)-/.exec(name)
      runtimes[version] ??= fetchNode(version, folder)
      image.env.PATH = `${dirname(runtimes[version])}:${image.env.PATH}`
    },
    WORKDIR(path) {
      image.cwd = join(top, path)
      mkdirSync(image.cwd, { recursive: true })
    },
    COPY(operands) {
      const [, sources, target] = /^(.+) (\S+)$/.exec(operands)
      const names = run('sh', ['-c', `ls -A ${sources}`], { cwd: project })
        .trim()
        .split('\n')
      for (const name of names.filter((each) => !ignored.includes(each)))
        cpSync(join(project, name), join(image.cwd, target, name), { recursive: true })
    },
    RUN: (script) => run('sh', ['-c', script], image),
    ENV: (pair) => Object.assign(image.env, Object.fromEntries([pair.split('=')])),
    VOLUME: (path) => mkdirSync(join(top, path)),
    CMD: (words) => image.command.push(...JSON.parse(words)),
  }
  for (const [, name, operands] of dockerfile.replaceAll('\\\n', '').matchAll(/^(\S+) (.+)$/gm))
    instructions[name](operands)
  return image
}

test.each([
  ['Debian', debian, [`linux-${process.arch}`]],
  ['Alpine', alpine, []],
])("the %s image runs the README's program with three nodes on 16 cores", (_, dockerfile, binaries) => {
  expect(others).toEqual([])
  const { command, ...container } = build(dockerfile)
  const prebuilds = join(container.cwd, 'node_modules/rocksdb/prebuilds')
  expect(existsSync(prebuilds) ? readdirSync(prebuilds) : []).toEqual(binaries)

  patch(join(container.cwd, 'node_modules/ringspun/dist'), [fakeCores(16)])
  onTestFinished(() => void run('node_modules/.bin/ringspun', ['stop', '--dir', './data'], container))
  expect(run(command[0], command.slice(1), container).trimEnd().split('\n')).toEqual(promisedOutput(server))
  expect(JSON.parse(readFileSync(join(container.cwd, 'data/ringspun.json'), 'utf8')).nodes).toBe(3)
})
