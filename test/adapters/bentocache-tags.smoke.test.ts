// A value that BentoCache's `deleteByTag` has deleted stays deleted, even if the store loses its record.

import { setTimeout as sleep } from 'node:timers/promises'
import { BentoCache, bentostore } from 'bentocache'
import { memoryDriver } from 'bentocache/drivers/memory'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { clock } from '../../dist/client/testing/testing.js'
import { openShared } from '../client/helpers.js'
import { folderOfFile } from '../support/end-of-file.js'

const cluster = await openShared({ threads: 0, timeout: 60_000, dir: folderOfFile('ringspun-bento-') })
let count = 0
const sources = {
  cache: () => cluster.cache(`cache-${++count}`),
  'memory-only bucket': () =>
    cluster.bucket(`bucket-${++count}`, { conflicts: 'last-write-wins', durability: 'memory' }),
}
const serializer = {
  serialize: (entry: unknown) => btoa(JSON.stringify(entry)),
  deserialize: (text: string) => JSON.parse(atob(text)),
}

function bentoOn(source, options = {}, store = bentostore()) {
  const main = store.useL2Layer(bentocacheDriver(source))
  return new BentoCache({ default: 'main', ...options, stores: { main } })
}

/** Removes the record of a tag, as an eviction would. */
function loseRecord(source, key: string): Promise<boolean> {
  return bentocacheDriver(source).factory({ prefix: 'bentocache' }).delete(key)
}

describe.each(Object.entries(sources))('on a %s', (_kind, newSource) => {
  test('a deletion outlasts its record, also if the tag is used again', async () => {
    const source = newSource()
    const shop = bentoOn(source).namespace('shop')
    for (const isUsedAgain of [false, true]) {
      await shop.set({ key: 'lamp', value: { tags: ['inner'] }, tags: ['prices'] })
      await shop.set({ key: 'menu', value: 'kept', tags: ['menus'] })
      expect(await shop.get({ key: 'lamp' })).toEqual({ tags: ['inner'] })
      await shop.deleteByTag({ tags: ['prices'] })
      expect(await loseRecord(source, 'shop:___bc:t:prices')).toBe(true)
      // BentoCache compares whole milliseconds.
      await sleep(2)
      if (isUsedAgain) await shop.set({ key: 'desk', value: 'new', tags: ['prices'] })
      const values = await Promise.all(['lamp', 'menu', 'desk'].map((key) => shop.get({ key })))
      expect(values).toEqual([undefined, 'kept', isUsedAgain ? 'new' : undefined])
      await sleep(2)
    }
  })

  test("a lost record does not revive a value in another instance's first layer", async () => {
    const source = newSource()
    const reader = bentoOn(source, {}, bentostore().useL1Layer(memoryDriver()))
    await reader.set({ key: 'lamp', value: 'old', tags: ['prices'] })
    await bentoOn(source).deleteByTag({ tags: ['prices'] })
    expect(await loseRecord(source, '___bc:t:prices')).toBe(true)
    expect(await reader.get({ key: 'lamp' })).toBeUndefined()
  })

  test('a read beside the first set with a tag finds the value, and a later deletion removes it', async () => {
    for (const store of [bentostore(), bentostore().useL1Layer(memoryDriver())]) {
      const bento = bentoOn(newSource(), {}, store)
      const get = () => bento.get({ key: 'lamp' })
      const [, during] = await Promise.all([
        bento.set({ key: 'lamp', value: 'new', tags: ['prices'] }),
        get(),
      ])
      expect([during, await get()]).toEqual(['new', 'new'])
      await Promise.all([
        bento.set({ key: 'desk', value: 'old', tags: ['offers'] }),
        bento.deleteByTag({ tags: ['offers'] }),
      ])
      expect(await bento.get({ key: 'desk' })).toBeUndefined()
    }
  })

  test('with a custom serializer, tagged values are cached, but a deletion is refused', async () => {
    const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warning.mockRestore())
    const bento = bentoOn(newSource(), { serializer })
    await bento.set({ key: 'lamp', value: 'old', tags: ['prices'] })
    expect(await bento.get({ key: 'lamp' })).toBe('old')
    await expect(bento.deleteByTag({ tags: ['prices'] })).rejects.toMatchObject({
      cause: { code: 'option-invalid', remedy: expect.stringContaining('bucket') },
    })
  })
})

test('two sets with a new tag both stay, even if the tier is slower for the first', async () => {
  const delaysMs = [60]
  const tier = { get: () => sleep(delaysMs.shift() ?? 0, undefined) }
  const bento = bentoOn(cluster.cache('tiered', { tier }))
  const set = (key: string) => bento.set({ key, value: 'new', tags: ['prices'] })
  await Promise.all([set('lamp'), sleep(5).then(() => set('desk'))])
  expect(await Promise.all(['lamp', 'desk'].map((key) => bento.get({ key })))).toEqual(['new', 'new'])
})

test('in a durable bucket, a deletion works with any serializer, and does not expire', async () => {
  const bento = bentoOn(cluster.bucket('durable', { exact: true }), { serializer })
  await bento.setForever({ key: 'lamp', value: 'old', tags: ['prices'] })
  await bento.deleteByTag({ tags: ['prices'] })
  clock.advance(11 * 86_400_000)
  expect(await bento.get({ key: 'lamp' })).toBeUndefined()
})
