// A program that bundles ringspun by mistake gets the error `bundled`, unless it can work as it is.

import { execFileSync } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { expect, test } from 'vitest'
import { temporary } from '../runtime/threads/cluster-helpers.js'

const pathOf = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))

test.each(['cjs', 'esm'])(
  'a bundle in the format %s needs the native packages for a directory',
  async (format) => {
    const cwd = temporary()
    const [input, file] = [join(cwd, 'main.mjs'), join(cwd, format === 'cjs' ? 'app.cjs' : 'app.mjs')]
    writeFileSync(
      input,
      `import { Cluster } from ${JSON.stringify(pathOf('dist/ringspun.js'))}
    Cluster.open({ nodes: 1, memory: 2 ** 26, log() {}, ...JSON.parse(process.argv[2]) }).then(
      (cluster) => (console.log('opened'), cluster.close()), (error) => console.log(error.code))`,
    )
    await build({
      input,
      platform: 'node',
      logLevel: 'silent',
      output: { file, format, codeSplitting: false },
    })
    const { NODE_PATH: _, ...env } = process.env
    const open = (options: object) =>
      execFileSync(process.execPath, [file, JSON.stringify(options)], { cwd, env, encoding: 'utf8' }).trim()
    expect(open({ dir: 'alone', threads: 0 })).toBe('bundled')
    expect(open({ dir: 'shared', shared: true })).toBe('bundled')
    expect(open({ threads: 0 })).toBe('opened')
    symlinkSync(pathOf('node_modules'), join(cwd, 'node_modules'), 'junction')
    expect(open({ dir: 'beside-packages', threads: 0 })).toBe('opened')
  },
)
