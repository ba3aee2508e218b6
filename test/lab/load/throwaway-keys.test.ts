// Tests the keys that the warm-up gives to command templates once it has used up its names.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { ThrowawayKeys, throwawayKeysMax } from '../../../dist/lab/load/throwaway-keys.js'
import type { Command } from '../../../dist/lab/load/workload.js'
import { makeCommands, parseTemplate } from '../../../dist/lab/load/workloads/commands.js'

function warmUp(...phases: readonly string[][]): string[][] {
  const sent: string[][] = []
  const command = ({ words }: Command) => sent.push(words.map((word) => Buffer.from(word).toString()))
  const keys = new ThrowawayKeys({ command })
  for (const templates of phases) {
    const run = { random: seededRandom(1, 0), keys: 256, client: 0, clients: 1, parameters: {} }
    const workload = makeCommands(run, templates.map(parseTemplate))
    for (let i = 0; i < 3_000; i++) keys.command(workload.draw())
  }
  return sent
}

test('a key is never shared by templates of different types, or by different hash tags', () => {
  const sent = warmUp(['HSET user:__key__ a b', 'INCR hits:__key__', 'SMOVE a:{__key__} b:{__key__} x'])
  const keys = sent.flatMap((words) => words.filter((word) => word.startsWith('ringspun-warm-up:')))
  expect(new Set(keys).size).toBe(throwawayKeysMax)
  const shape = /^(HSET \S+:user:\S+ a b|INCR \S+:hits:\S+|SMOVE \S+:a:(\S+) \S+:b:\2 x)$/
  expect(sent.filter((words) => !shape.test(words.join(' ')))).toEqual([])
})

test('a template that first occurs after all names are taken is replaced by PING', () => {
  expect(warmUp(['INCR __key__:__key__'], ['SADD tags:__key__ x']).at(-1)).toEqual(['PING'])
})
