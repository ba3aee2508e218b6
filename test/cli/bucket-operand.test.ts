// Every command that takes a bucket accepts it as its first operand or as --bucket.

import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { explain } from '../../dist/cli/admin/explain.js'
import { exportCommand } from '../../dist/cli/data/export.js'
import { importCommand } from '../../dist/cli/data/import.js'
import { get, keys } from '../../dist/cli/data/inspect.js'
import { readWithBucket } from '../../dist/cli/terminal/arguments.js'

test.each([
  ['users', []],
  ['--bucket users', []],
  ['users --json file', ['file']],
  ['file --bucket=users', ['file']],
  ['--bucket users users', ['users']],
  ['users -', ['-']],
  ['users -- --bucket', ['--bucket']],
])('"%s" names the bucket users and the operands %j', (line, words) => {
  const read = readWithBucket(line.split(' '), [{ name: 'json', help: '' }], ['[FILE]'])
  expect(read).toMatchObject({ bucket: 'users', words })
})

const commands = { keys, get, explain, export: exportCommand, import: importCommand }
const thisFile = fileURLToPath(import.meta.url)
/** No command can reach a cluster in this directory, even if it accepts its arguments by mistake. */
const nowhere = ['--dir', `${thisFile}/none`]

test.each([
  ['keys', 'missing BUCKET'],
  ['keys users --bucket carts', 'unexpected argument "users"'],
  ['get', 'missing BUCKET and KEY'],
  ['get --bucket users', 'missing KEY'],
  ['explain users ann', 'missing get or range'],
  ['explain get --bucket users', 'missing KEY'],
  ['explain get users -1 more', 'unexpected argument "more"'],
  ['explain range', 'missing BUCKET'],
  ['export', 'missing BUCKET'],
  ['export users file more', 'unexpected argument "more"'],
  ['import', 'missing BUCKET'],
  ['import package.json', 'missing BUCKET before package.json'],
  ['import misspelled.jsonl', 'missing BUCKET before misspelled.jsonl'],
  ['import redis://me:secret@', 'missing BUCKET before redis://***@;'],
  ['import users file redis://me:secret@', 'unexpected argument "redis://***@"'],
])('ringspun %s is refused with: %s', async (line, message) => {
  const [name, ...args] = line.split(' ')
  await expect(commands[name].run([...args, ...nowhere])).rejects.toThrow(message)
})
