// `node scripts/house.mjs [COMMIT...]`: how large the house is, at each commit and in the working tree. Counts files and lines of src/,
// words of the documents, and the files that a put passes from its call to the disk and back. A commit is built with the libraries that are
// installed now.
//
// V8 counts the calls of all functions in all threads, for few puts and for many. A put passes a file that has a function whose calls grow
// with the puts.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const home = mkdtempSync(join(tmpdir(), 'ringspun-house-'))
const [few, many] = [100, 1_100]

function folderOf(commit) {
  const folder = mkdtempSync(join(home, 'commit-'))
  const archive = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 2 ** 30 })
  execFileSync('tar', ['x'], { cwd: folder, input: archive })
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  return folder
}

function textsOf(folder, ending, recursive = true) {
  const names = readdirSync(folder, { recursive }).filter((name) => name.endsWith(ending))
  return names.map((name) => readFileSync(join(folder, name), 'utf8'))
}

/** Calls of each function, by its file and place. One put after the other, with the defaults of a cluster on disk. */
function callsOf(dist, puts) {
  const folder = mkdtempSync(join(home, 'run-'))
  const program = `const { Cluster } = await import(${JSON.stringify(pathToFileURL(join(dist, 'index.js')))})
    const cluster = await Cluster.open({ dir: 'data', nodes: 3, conflicts: 'last-write-wins', log() {} })
    for (let put = 0; put < ${puts}; put++) await cluster.bucket('carts').put('key ' + put, put)
    await cluster.close()`
  const env = { ...process.env, NODE_V8_COVERAGE: join(folder, 'calls') }
  execFileSync(process.execPath, ['--input-type=module', '--eval', program], { cwd: folder, env })
  const calls = new Map()
  for (const text of textsOf(join(folder, 'calls'), '.json'))
    for (const { url, functions } of JSON.parse(text).result.filter(({ url }) => url.includes(dist)))
      for (const { startOffset, count } of functions.map(({ ranges }) => ranges[0]))
        calls.set(`${url} ${startOffset}`, (calls.get(`${url} ${startOffset}`) ?? 0) + count)
  return calls
}

async function filesOfPut(folder) {
  execFileSync(process.execPath, ['scripts/build.mjs'], { cwd: folder, stdio: 'inherit' })
  const { copyBuild } = await import(pathToFileURL(join(folder, 'scripts/copy-build.mjs')))
  const dist = copyBuild(mkdtempSync(join(home, 'copy-')))
  const before = callsOf(dist, few)
  const grown = [...callsOf(dist, many)].filter(
    ([place, count]) => count - (before.get(place) ?? 0) >= many - few,
  )
  return new Set(grown.map(([place]) => place.split(' ')[0])).size
}

async function report(name, folder) {
  const sources = textsOf(join(folder, 'src'), '.ts')
  const lines = sources.map((text) => text.split('\n').length - 1)
  const documents = [...textsOf(folder, '.md', false), ...textsOf(join(folder, 'docs'), '.md')]
  const figures = [
    `${sources.length} files`,
    `${lines.filter((count) => count <= 60).length} of 60 lines or less`,
    `${lines.reduce((sum, count) => sum + count)} lines`,
    `a put passes ${await filesOfPut(folder)} files`,
    `${documents.join('\n').split(/\s+/).length} words`,
  ]
  process.stdout.write(`${name}: ${figures.join(', ')}\n`)
}

try {
  for (const commit of process.argv.slice(2)) await report(commit, folderOf(commit))
  await report('now', root)
} finally {
  rmSync(home, { recursive: true, force: true })
}
