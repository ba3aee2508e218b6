// The files that record the revalidations of Next.js are bounded by the build, and forget none of them.

import * as fs from 'node:fs'
import { expect, test } from 'vitest'
import { NextBuild } from '../../dist/adapters/next-build.js'
import { nextTime } from '../../dist/adapters/revalidated-tags.js'
import { folderOfFile } from '../support/end-of-file.js'

/** Creates a build whose only route has the tags `built` and `layout`. */
function build(meta = JSON.stringify({ headers: { 'x-next-cache-tags': 'built,layout' } })) {
  const root = folderOfFile('ringspun-next-')
  const [serverDistDir, folder] = [`${root}/server`, `${root}/server/ringspun`]
  fs.mkdirSync(`${serverDistDir}/app/blog`, { recursive: true })
  fs.writeFileSync(`${root}/BUILD_ID`, 'one')
  fs.writeFileSync(`${root}/prerender-manifest.json`, '{}')
  fs.writeFileSync(`${serverDistDir}/app/blog/first.meta`, meta)
  return {
    start: () => new NextBuild({ fs, serverDistDir }),
    files: () => fs.readdirSync(folder).map((name) => `${folder}/${name}`),
  }
}

test('tags that no built route has share one file, and outdate only the routes that have gained them', async () => {
  const { start, files } = build()
  const [server, before] = [start(), nextTime()]
  for (let order = 0; order < 200; order++) await server.saveRevalidated(`order-${order}`)
  await expect.poll(files).toHaveLength(1)
  expect(fs.statSync(files()[0]).size).toBeLessThanOrEqual(512 * 1024)
  expect(await start().isRevalidated(['built', 'order-0'], before)).toBe(true)
  expect(await start().isRevalidated(['order-199'], before)).toBe(true)
  expect(await start().isRevalidated(['built', 'order-200'], before)).toBe(false)
  expect(await start().isRevalidated(['order-0'], nextTime())).toBe(false)
})

test('a built route is outdated only by its own tags, however many others are revalidated', async () => {
  const { start, files } = build()
  const server = start()
  await server.saveRevalidated('other')
  await expect.poll(files).toHaveLength(1)
  fs.writeFileSync(files()[0], new Float64Array(65_536).fill(nextTime()))
  expect(await start().isRevalidated(['built', 'layout'], 1)).toBe(false)
  await server.saveRevalidated('layout')
  expect(await start().isRevalidated(['built', 'layout'], 1)).toBe(true)
})

test('the first revalidation is on disk before the built tags are read, and stays there', async () => {
  const { start, files } = build()
  const saved = start().saveRevalidated('built')
  expect(files()).toHaveLength(2)
  await saved
  expect(await start().isRevalidated(['built'], 1)).toBe(true)
})

test('a route with a corrupt list of tags still sees its revalidation', async () => {
  const { start, files } = build('{"head')
  await start().saveRevalidated('built')
  await expect.poll(files).toHaveLength(1)
  expect(await start().isRevalidated(['built'], 1)).toBe(true)
})
