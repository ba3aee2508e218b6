// The private copy of an installation: what it contains, when it is trusted, and when it is removed.

import fs, { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openCopiesFolder, PrivateCopy } from '../../../src/base/system/private-copy.js'

const id = '0123456789abcdef'

function installed() {
  const home = mkdtempSync(join(tmpdir(), 'ringspun-copy-'))
  vi.stubEnv('RINGSPUN_CACHE_DIR', home)
  onTestFinished(() => {
    vi.unstubAllEnvs()
    rmSync(home, { recursive: true })
  })
  const at = (path: string) => join(home, 'app/node_modules', path)
  for (const [path, text] of Object.entries({
    'ringspun/dist/programs.json': '{ "files": ["main.cjs"], "packages": ["a", "b", "absent"] }',
    'ringspun/dist/main.cjs': "module.exports = [require('a'), require('b')]",
    'a/package.json': '{ "dependencies": { "b": "1" } }',
    'a/index.js': "module.exports = require('b')",
    'a/node_modules/b/package.json': '{ "dependencies": { "a": "1" } }',
    'a/node_modules/b/index.js': 'module.exports = 1',
    'b/package.json': '{}',
    'b/index.js': 'module.exports = 2',
  })) {
    mkdirSync(dirname(at(path)), { recursive: true })
    writeFileSync(at(path), text)
  }
  const folder = openCopiesFolder()
  const create = (isInstalled = true) =>
    PrivateCopy.create(folder, id, at('ringspun/dist/programs.json'), () => isInstalled)
  return { at, folder, create }
}

it('a copy resolves the same versions of its dependencies after all of them were removed', () => {
  const { at, create } = installed()
  const copy = create()
  expect(create().dist).toBe(copy.dist)
  rmSync(at(''), { recursive: true })
  expect(copy).toMatchObject({ equalsInstalled: false, isIntact: true })
  expect(createRequire(import.meta.url)(join(copy.dist, 'main.cjs'))).toEqual([1, 2])
})

it('a truncated copy and one with an outdated dependency are not reused', () => {
  const { at, folder, create } = installed()
  writeFileSync(join(create().dist, 'main.cjs'), '')
  expect(PrivateCopy.find(folder, id)).toEqual([])
  create()
  writeFileSync(at('b/index.js'), 'module.exports = 30')
  expect(create().dist).toContain(`${id}-2`)
})

it('an installation that changes while it is copied leaves no copy', () => {
  const { folder, create } = installed()
  expect(() => create(false)).toThrow('changed while')
  expect(readdirSync(folder)).toEqual([])
})

it('a folder that other users can write to is refused', () => {
  chmodSync(installed().folder, 0o777)
  expect(openCopiesFolder).toThrow('other users')
})

it('a renewal removes only the copies that have been unused for hours', () => {
  const { folder, create } = installed()
  const copy = create()
  const ages = { [`${id}-1`]: 4, [`${id}-2`]: 2, [`${id}-draft123456`]: 4, foreign: 4 }
  for (const name of Object.keys(ages)) mkdirSync(join(folder, name))
  const { lstatSync } = fs
  const aged = vi.spyOn(fs, 'lstatSync').mockImplementation((path, options) => {
    const found = lstatSync(path, options)
    if (found) found.ctimeMs -= 3_600_000 * (ages[String(path).slice(folder.length + 1)] ?? 0)
    return found
  })
  onTestFinished(() => {
    aged.mockRestore()
    syncBuiltinESMExports()
  })
  syncBuiltinESMExports()
  copy.renew()
  expect(readdirSync(folder).sort()).toEqual([`${id}-0`, `${id}-2`, 'foreign'])
})
