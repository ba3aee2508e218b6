// Checks which built-in modules a start loads (scripts/defer-builtins.mjs). `bench -- start` measures it.

import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'

const entry = JSON.stringify(new URL('../../dist/ringspun.js', import.meta.url))

function builtinsLoadedBy(code: string): string[] {
  const program = `
    const before = process.moduleLoadList.length
    ${code}
    const loaded = process.moduleLoadList.slice(before)
    console.log(JSON.stringify(loaded))`
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' })
  return JSON.parse(output).map((name) => name.replace('NativeModule ', ''))
}

test('importing the package loads neither streams nor compression', () => {
  const loaded = builtinsLoadedBy(`await import(${entry})`)
  expect(loaded).toContain('os')
  for (const name of ['stream', 'zlib', 'v8', 'crypto']) expect(loaded).not.toContain(name)
})

test('a cache without threads loads nothing for sockets or child processes', () => {
  const loaded = builtinsLoadedBy(`
    const { Cluster } = await import(${entry})
    const cluster = await Cluster.open({ threads: 0, log: () => {} })
    await cluster.cache('users').set('ann', 'Oslo')
    await cluster.close()`)
  expect(loaded).toContain('zlib')
  for (const name of ['net', 'child_process']) expect(loaded).not.toContain(name)
})
