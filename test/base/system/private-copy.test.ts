// The private copy of an installation: what it contains, when it is trusted, and when it is removed.

import fs, {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import {
  idOf,
  isUnchanged,
  listDependencies,
  listPrograms,
} from '../../../dist/base/installation/package-files.js'
import { findCopy, keepCopy, openCopiesFolder } from '../../../dist/base/installation/private-copy.js'
import { isWindows } from '../../support/platform.js'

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
    'ringspun/dist/programs.json':
      '{ "files": ["main.cjs", "programs.json"], "packages": ["a", "b", "absent"] }',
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
  const read = () => [listPrograms(at('ringspun/dist')), listDependencies(at('ringspun/dist'))]
  const create = (files = read()) => {
    keepCopy(...files)
    return findCopy(...files)
  }
  return { home, at, folder, read, create }
}

it('a copy resolves the same versions of its dependencies after all of them were removed', () => {
  const { at, read, create } = installed()
  const [files, copy] = [read(), create()]
  expect(create()).toBe(copy)
  rmSync(at(''), { recursive: true })
  expect(files.flat().some(isUnchanged)).toBe(false)
  expect(create(files)).toBe(copy)
  expect(createRequire(import.meta.url)(join(copy, 'main.cjs'))).toEqual([1, 2])
})

it('an installation is identified by its content, wherever and whenever it was installed', () => {
  const { at, read } = installed()
  const files = read().flat()
  rmSync(at('b/index.js'))
  writeFileSync(at('b/index.js'), 'module.exports = 2')
  expect(files.every(isUnchanged)).toBe(true)
  expect(idOf(installed().read().flat())).toBe(idOf(files))
  const patched = installed()
  writeFileSync(patched.at('b/index.js'), 'module.exports = 3')
  expect(idOf(patched.read().flat())).not.toBe(idOf(files))
})

it('an installed file that cannot be read counts as changed', () => {
  const { at, read } = installed()
  const [programs] = read()
  rmSync(at('ringspun/dist/main.cjs'))
  mkdirSync(at('ringspun/dist/main.cjs'))
  expect(programs.every(isUnchanged)).toBe(false)
})

it.each(['truncated', 'zeroed'])('a copy with a %s file is not used until it has been repaired', (damage) => {
  const { folder, read, create } = installed()
  keepCopy(...read())
  const path = join(folder, readdirSync(folder)[0], 'node_modules/b/index.js')
  const intact = readFileSync(path)
  writeFileSync(path, Buffer.alloc(damage === 'zeroed' ? intact.length : 0))
  expect(findCopy(...read())).toBeUndefined()
  expect(findCopy(read()[0])).toBeUndefined()
  expect(create()).toBeDefined()
  expect(readFileSync(path)).toEqual(intact)
})

it('a copy with a missing or outdated dependency is not reused', () => {
  const { at, read, create } = installed()
  rmSync(at('b/package.json'))
  const partial = create()
  writeFileSync(at('b/package.json'), '{}')
  const complete = create()
  expect(findCopy(read()[0])).toBe(complete)
  writeFileSync(at('b/index.js'), 'module.exports = 30')
  expect(new Set([partial, complete, create()]).size).toBe(3)
})

it('an installation that changes while it is copied leaves no copy', () => {
  const { at, folder, read, create } = installed()
  const files = read()
  writeFileSync(at('b/index.js'), 'module.exports = 30')
  expect(() => create(files)).toThrow('changed while')
  expect(readdirSync(folder)).toEqual([])
})

it.runIf(process.geteuid?.() === 0)('root creates nothing in a home that is missing or not its own', () => {
  const home = join(installed().home, 'ann')
  vi.stubEnv('HOME', home).stubEnv('RINGSPUN_CACHE_DIR', '').stubEnv('XDG_CACHE_HOME', '')
  expect(openCopiesFolder).toThrow('no home')
  mkdirSync(home)
  chownSync(home, 54_321, 54_321)
  expect(openCopiesFolder).toThrow('another user')
  mkdirSync(join(home, '.cache'))
  expect(openCopiesFolder).toThrow('another user')
  expect(readdirSync(home, { recursive: true })).toEqual(['.cache'])
})

it.skipIf(isWindows)('a folder that other users can write to is refused', () => {
  chmodSync(installed().folder, 0o777)
  expect(openCopiesFolder).toThrow('other users')
})

it('a renewal removes only the copies that have been unused for hours', () => {
  const { folder, create } = installed()
  create()
  const [own] = readdirSync(folder)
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
  create()
  expect(readdirSync(folder).sort()).toEqual([own, `${id}-2`, 'foreign'].sort())
})
