// Processes whose V8 writes another serialization format than their holder's. A preloaded module imitates
// that V8, and the holder does not inherit it.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { options, sharedDirectory } from './members.js'

const library = new URL('../../dist/ringspun.js', import.meta.url).href

test.each([
  [16, /^stored$/],
  [17, /^holder-version .* serialization format 15, but this process uses format 17/],
])('a process with format %i prints %s', async (format, expected) => {
  const preload = join(temporary(), 'format.cjs')
  writeFileSync(
    preload,
    `const { prototype } = require('node:v8').Serializer, { releaseBuffer } = prototype
    prototype.releaseBuffer = function () { return releaseBuffer.call(this).fill(${format}, 1, 2) }`,
  )
  const given = { ...options, threads: 0, dir: sharedDirectory(), shared: { lingerMs: 0 }, timeout: 60_000 }
  const program = `
    import { Cluster } from ${JSON.stringify(library)}
    try {
      const cluster = await Cluster.open(${JSON.stringify(given)})
      await cluster.bucket('default').put('k', 'stored')
      console.log((await cluster.bucket('default').get('k')).value)
      await cluster.close()
    } catch (error) { console.log(error.code, error.message) }`
  const flags = ['--require', preload, '--input-type=module', '--eval', program]
  expect((await promisify(execFile)(process.execPath, flags)).stdout.trim()).toMatch(expected)
})
