// The sixty bad inputs (README.md) on the command line. Each gives a one-line error on standard error and a
// sysexits code, with no stack trace and no new directory. test/cli has more cases of each kind.

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { Connection, expectRefused, ringspun, serve, temporary } from '../cli/helpers.js'
import { replaceFile } from '../storage/replace-file.js'
import { withoutSlowWarnings } from '../support/slow-warnings.js'

const few = ['--nodes', '3', '--partitions', '16', '--memory', '16']

describe('options are checked before anything is created', () => {
  const table: readonly (readonly [string, string, number, string])[] = [
    ['#18 n = 65', '--n 65', 64, 'got 65'],
    ['#18 n = 1.5', '--n 1.5', 64, '--n must be an integer from 0 to 1000, got 1.5'],
    ['#19 r > n', '--r 4', 64, 'r must be an integer from 1 to n (3), got 4'],
    ['#19 dw > w', '--w 1 --dw 2', 64, 'dw must be an integer from 0 to w (1), got 2'],
    ['#20 w = 0', '--w 0', 64, 'w must be an integer from 1 to n (3), got 0'],
    ['#54 an unknown option', '--replicas 3', 64, 'there is no option --replicas'],
    ['#54 a misspelt option', '--durabilty os', 64, 'did you mean --durability?'],
    ['#54 a wrong type', '--nodes three', 64, '--nodes must be an integer from 1 to 64, got three'],
    ['#54 port 70000', '--port 70000', 64, '--port must be an integer from 0 to 65535, got 70000'],
  ]

  test.each(table)('%s', (_title, line, status, sentence) => {
    const dir = join(temporary(), 'data')
    const ended = ringspun('serve', '--dir', dir, '--nodes', '3', ...line.split(' '))
    expectRefused(ended, status, sentence)
    expect(ended.stderr.trimEnd().split('\n')).toHaveLength(2)
    expect(existsSync(dir)).toBe(false)
  })

  test('#55 the server refuses a public address without a password, and accepts any loopback address', async () => {
    const refused = ringspun('serve', '--dir', temporary(), '--port', '0', '--host', '0.0.0.0')
    expectRefused(refused, 64, 'refusing to listen on 0.0.0.0 without a password')
    const mapped = await serve('--dir', temporary(), ...few, '--host', '::ffff:127.0.0.1', '--quiet')
    expect(await (await Connection.open(mapped.port)).say('PING')).toBe('PONG')
    expect(withoutSlowWarnings((await mapped.end('SIGTERM')).stderr)).toBe('')
    const closed = await serve('--dir', temporary(), ...few, '--quiet')
    // On a busy machine, the server may warn about a slow node.
    expect(withoutSlowWarnings((await closed.end('SIGTERM')).stderr)).toBe('')
  })
})

describe('#56 the data directory', () => {
  test('#56 a file exits with 78', () => {
    const file = join(temporary(), 'file')
    writeFileSync(file, 'precious')
    expectRefused(ringspun('serve', '--dir', file), 78, 'is not a directory')
    expect(readFileSync(file, 'utf8')).toBe('precious')
  })

  test('#56 a directory with unrelated contents exits with 78', () => {
    const dir = temporary()
    mkdirSync(join(dir, 'thesis'))
    expectRefused(ringspun('serve', '--dir', dir), 78, 'holds "thesis" and no cluster')
    expect(readdirSync(dir)).toEqual(['thesis'])
  })

  test('#56 a locked directory exits with 75 without disturbing its server, and a newer format with 78', async () => {
    const dir = temporary()
    const first = await serve('--dir', dir, ...few)
    const connection = await Connection.open(first.port)
    await connection.say('SET', 'kept', 'before')
    expectRefused(ringspun('serve', '--dir', dir, '--port', '0'), 75, 'is open in another process')
    expect(await connection.say('GET', 'kept')).toBe('before')
    await first.end('SIGTERM')

    const file = join(dir, 'ringspun.json')
    const whole = readFileSync(file, 'utf8')
    replaceFile(file, whole.replace('"format": 4', '"format": 5'))
    expectRefused(ringspun('serve', '--dir', dir, '--port', '0'), 78, 'has format 5, written by ringspun')
    replaceFile(file, whole)
    const second = await serve('--dir', dir)
    expect(await (await Connection.open(second.port)).say('GET', 'kept')).toBe('before')
    await second.end('SIGTERM')
  })
})

test('#44 a command exits with 69 and a message if no ringspun server listens on its port', async () => {
  const ended = ringspun('status', '--port', '1')
  expect(ended.status).toBe(69)
  expect(ended.stderr).toMatch(/^ringspun: .*1\b/)
  expect(ended.stderr).not.toMatch(/^\s+at /m)
})
