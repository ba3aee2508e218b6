// The code paths for Windows, simulated: `process.platform` is replaced, and so are the system calls that
// behave differently there. Each scenario has a process of its own.

import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { temporary } from '../../runtime/threads/cluster-helpers.js'

const dist = new URL('../../../dist/', import.meta.url).href

/** Runs the scenario with `fs`, `dir`, `load` and `replace` in scope, and returns its result. */
function onWindows(scenario: string): unknown {
  const program = `
    import fs from 'node:fs'
    import { syncBuiltinESMExports } from 'node:module'
    const dir = ${JSON.stringify(temporary())}
    const real = { ...fs }
    const load = (file) => import(${JSON.stringify(dist)} + file)
    const replace = (calls) => { Object.assign(fs, calls); syncBuiltinESMExports() }
    const failure = (code) => Object.assign(new Error(code), { code })
    const codeOf = (act) => { try { act() } catch (error) { return error.code } }
    Object.defineProperty(process, 'platform', { value: 'win32' })
    process.stdout.write(JSON.stringify(await (async () => { ${scenario} })()))`
  const options = { encoding: 'utf8', timeout: 50_000 } as const
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], options)
  expect(stderr).toBe('')
  return JSON.parse(stdout)
}

test('an open file keeps its name although stat reports another device than fstat', () => {
  const found = onWindows(`
    const { hasName } = await load('storage/name-check.js')
    const [file, other] = [fs.openSync(dir + '/a', 'w'), fs.openSync(dir + '/b', 'w')]
    replace({ statSync: (path) => ({ ...real.statSync(path), dev: 0 }) })
    return [hasName(file, dir + '/a'), hasName(other, dir + '/a')]`)
  expect(found).toEqual([true, false])
})

test('a metadata file is written if a virus scanner holds it briefly, and the write fails if it never lets go', () => {
  const found = onWindows(`
    const { readJson, writeJson } = await load('storage/json-files.js')
    let codes = ['EPERM', 'EBUSY', 'EACCES']
    replace({ renameSync(from, to) { if (codes.length > 0) throw failure(codes.pop()); real.renameSync(from, to) } })
    writeJson(dir + '/a.json', 1, true)
    codes = Array(1_000).fill('EPERM')
    return [codeOf(() => writeJson(dir + '/a.json', 2, true)), readJson(dir + '/a.json')]`)
  expect(found).toEqual(['storage-unavailable', 1])
})

test('a directory on a drive that does not exist is refused', () => {
  const found = onWindows(`
    const { makeDirectory } = await load('storage/directories.js')
    replace({ existsSync: () => false, mkdirSync() { throw failure('ENOENT') } })
    return [codeOf(() => makeDirectory('/data')), codeOf(() => makeDirectory('/'))]`)
  expect(found).toEqual(['ENOENT', 'ENOENT'])
})

test('the pipe has a random name, which is found through any spelling of the directory', () => {
  const found = onWindows(`
    const { newPipe, publishPipe, publishedPipe } = await load('processes/holder-folder.js')
    const before = publishedPipe(dir)
    const pipe = newPipe()
    publishPipe(dir, pipe)
    fs.mkdirSync(dir + '/inner')
    const same = publishedPipe(dir + '/inner/..')
    fs.writeFileSync(dir + '/socket', 'not a name')
    return [before ?? null, same === pipe, newPipe() === pipe, publishedPipe(dir) ?? null]`)
  expect(found).toEqual([null, true, false, null])
})
