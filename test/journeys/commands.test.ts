// Runs the commands on the directory of an application with default options, while it is open and while it
// is closed. The experiments, which last minutes, are shortened. readme-commands.test.ts has the others.

import { expect, test } from 'vitest'
import { Project, privateCopy, program } from './project.js'

/** Each command line, with its standard output and the lines that it may write to standard error. */
const onAnyDirectory = [
  ['buckets', /users/],
  ['keys users', /^ann$/m],
  ['get users ann', /Oslo/],
  ['export users', /"key":"ann".+Oslo/, /^1 key exported /],
  ['import carts carts.jsonl', /1 key/],
  ['backup shop.rsb', /2 keys/],
  ['make-exact users', /users is exact/],
]
const onOpenDirectory = [
  ['status', /\bup\b/],
  ['explain get users ann', /node \d/],
  ['ring', /partitions/],
  ['nodes', /\bup\b/],
  ['hints', /hints/],
  ['repair', /\S/],
  ['verify', /equal/],
  ['plan join', /commit/],
  ['commit', /transfers/],
  ['transfers', /\S/],
]
const onClosedDirectory = [
  ['check', /\S/],
  ['salvage salvaged.rsb', /2 keys/],
  ['accept-loss', /no loss to accept/],
]
const experiments = [
  ['sim --seeds 1', /\S/],
  ['tune --seconds 1', /\S/],
]

async function runAll(project, commands, suffix = '') {
  for (const [command, stdout, stderr] of commands)
    expect.soft(await project.run(`ringspun ${command}${suffix}`, { stderr }), command).toMatch(stdout)
}

async function shop() {
  const files = { 'shop.mjs': program('shop.mjs'), 'carts.jsonl': '{"key":"ann","value":["bread"]}\n' }
  const project = new Project(files, privateCopy)
  const application = project.start('node shop.mjs')
  await application.printed(/ready/)
  return { project, application }
}

/** An imported bucket has the application's default, so it keeps both of two concurrent updates. */
async function expectBothItems(project) {
  expect(await project.run('node shop.mjs tea jam')).toBe('bread jam tea\n')
}

test('every command has a journey', async () => {
  const help = await new Project({}).run('npx ringspun --help')
  const listed = [...help.matchAll(/^ {2}(\S+) {2}/gm)].map(([, name]) => name)
  const tables = [...onAnyDirectory, ...onOpenDirectory, ...onClosedDirectory, ...experiments]
  const inReadme = ['serve', 'stop', 'load', 'paper']
  const covered = [...tables.map(([command]) => command.split(' ')[0]), 'top', 'restore', ...inReadme]
  expect(covered.sort()).toEqual(listed.sort())
})

test('the commands work while the application has the directory open', async () => {
  const { project, application } = await shop()
  const top = project.start('ringspun top --dir ./data')
  await top.printed(/users/)
  await top.stop()
  await runAll(project, [...onAnyDirectory, ...onOpenDirectory], ' --dir ./data')
  expect(await application.stop()).toBe(0)
  await expectBothItems(project)
})

test('on a closed directory, each command works or says that it needs a running cluster', async () => {
  const { project, application } = await shop()
  expect(await application.stop()).toBe(0)
  await runAll(project, onAnyDirectory, ' --dir ./data')
  await expectBothItems(project)
  await runAll(project, onClosedDirectory, ' --dir ./data')
  for (const [command] of [...onOpenDirectory, ['top']])
    await project.run(`ringspun ${command} --dir ./data`, {
      code: 69,
      stderr: /no process has \S+ open$|\(server-unreachable\)$/,
    })
  await runAll(
    project,
    [
      ['restore shop.rsb', /2 keys/],
      ['get users ann', /Oslo/],
    ],
    ' --dir ./new',
  )
})

test('the experiments remove their temporary clusters', async () => {
  await runAll(new Project({}, privateCopy), experiments)
})
