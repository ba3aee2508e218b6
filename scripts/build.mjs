// Builds dist/ from src/: first modules and types with tsc, and then single-file bundles. Node takes half a
// millisecond to load each module, so the application entry point and the program of a node's thread are each
// bundled. The charts are bundled with the library that draws them, which is not a dependency of the package.
//
// The build is a script so that it behaves the same on every platform (no rm -rf) and prints nothing on
// success. It does nothing if no source has changed since the last build.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  appendFileSync,
  chmodSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { rolldown } from 'rolldown'

const root = fileURLToPath(new URL('..', import.meta.url))

/** Hashes every input of the build. package-lock.json stands in for the libraries. */
function digestOfSources() {
  const hash = createHash('sha256')
  const sources = readdirSync(`${root}/src`, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => `${parentPath}/${name}`)
  const others = ['package.json', 'package-lock.json', 'tsconfig.json', 'scripts/build.mjs']
  for (const path of [...sources.sort(), ...others.map((name) => `${root}/${name}`)])
    hash
      .update(`${path.slice(root.length)}\0`)
      .update(readFileSync(path))
      .update('\0')
  return hash.digest('hex')
}

/** This file is written last, so that an interrupted build is repeated. */
const stamp = `${root}/dist/.sources`
const sources = digestOfSources()
if (existsSync(stamp) && readFileSync(stamp, 'utf8') === sources) process.exit(0)

rmSync(`${root}/dist`, { recursive: true, force: true })
const tsc = fileURLToPath(new URL('../node_modules/typescript/bin/tsc', import.meta.url))
const run = spawnSync(process.execPath, [tsc, '-p', `${root}/tsconfig.json`], { stdio: 'inherit' })
if (run.status !== 0) process.exit(run.status ?? 1)
for (const name of ['main.cjs', 'main.js']) chmodSync(`${root}/dist/cli/${name}`, 0o755)

const manifest = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'))
const { dependencies, optionalDependencies, peerDependencies } = manifest
const packages = Object.keys({ ...dependencies, ...optionalDependencies, ...peerDependencies }).map(
  (name) => new RegExp(`^${name}(/|$)`),
)

const dist = pathToFileURL(`${root}/dist/`).href
/** The modules that few programs load. */
const lazy = ['owner/home/create-replicator.js', 'monitor/http-server.js']
/** They stay outside the bundles, as does the one whose errors the command line recognizes by class. */
const apart = [...lazy, 'cli/terminal/arguments.js']
/** The entry point shares these modules with the library (src/entry.ts). */
const common = ['base/errors.js', 'base/system/real-time.js']
const modulesApart = (file, more) => ({
  name: 'modules-apart',
  resolveId(id, importer) {
    if (importer === undefined || !id.startsWith('.')) return undefined
    const path = new URL(id, pathToFileURL(importer)).href.slice(dist.length)
    if (file === 'ringspun.js' && path === 'index.js') return { id: './library.js', external: true }
    const up = '../'.repeat(file.split('/').length - 1) || './'
    if (path === 'base/system/import-module.js' && file === 'holder-rest.cjs')
      return { id: `${up}import-module.cjs`, external: true }
    return [...apart, ...more].includes(path) ? { id: `${up}${path}`, external: true } : undefined
  },
})

async function bundle(input, file, format, more = [], wrapper = {}) {
  const program = await rolldown({
    input: `${root}/dist/${input}`,
    platform: 'node',
    external: packages,
    plugins: [modulesApart(file, more)],
  })
  const path = `${root}/dist/${file}`
  await program.write({ file: path, format, comments: false, ...wrapper })
  await program.close()
  // Escape non-ASCII characters. A single one would make V8 hold the whole file as a two-byte string.
  const escaped = (each) => `\\u${each.charCodeAt(0).toString(16).padStart(4, '0')}`
  writeFileSync(path, readFileSync(path, 'utf8').replace(/[^\0-\x7f]/g, escaped))
}

await bundle('entry.js', 'ringspun.js', 'esm', common)
await bundle('base/system/import-module.js', 'import-module.cjs', 'cjs')
// The entry point passes its own `require`, because not every loader can require those two ES modules.
await bundle('index.js', 'library.cjs', 'cjs', common, {
  postBanner: 'module.exports = (function (require) { const exports = {};',
  postFooter: 'return exports })',
})
await bundle('index.js', 'library.js', 'esm', common)
// The entry point for programs that cannot `require` ES modules, such as Jest. Node can (`module-sync`).
await bundle('index.js', 'ringspun.cjs', 'cjs')
writeFileSync(`${root}/dist/index.d.cts`, "export * from './index.js'\n")
const adapters = [
  'bentocache',
  'bullmq',
  'jetstream',
  'keyv',
  'next',
  'rate-limit',
  'redis',
  'session',
  'undici',
  'unstorage',
]
for (const name of ['client/testing/testing', ...adapters.map((adapter) => `adapters/${adapter}`)]) {
  await bundle(`${name}.js`, `${name}.cjs`, 'cjs')
  writeFileSync(`${root}/dist/${name}.d.cts`, `export * from './${name.split('/').at(-1)}.js'\n`)
}
// These bundles are CommonJS. A thread that is terminated while `require` links ES modules has crashed
// the process in some versions of Node.js, and the thread pool loads with `require` where it can.
await bundle('runtime/threads/node-program.js', 'node.cjs', 'cjs')
await bundle('runtime/threads/node-thread.js', 'node-rest.cjs', 'cjs')
await bundle('processes/holder-program.js', 'holder.cjs', 'cjs')
await bundle('processes/holder.js', 'holder-rest.cjs', 'cjs')
await bundle('monitor/operator-program.js', 'operator.cjs', 'cjs')
await bundle('cli/serve/serve.js', 'serve.js', 'esm')

// The bundle of the charts replaces their module. Node and browsers load the same file.
const charts = await rolldown({
  input: `${root}/dist/monitor/charts/charts.js`,
  platform: 'browser',
  transform: { define: { 'process.env.NODE_ENV': '"production"' } },
})
const banner = '/*! Contains Apache ECharts and zrender. Their licences are in licences/ beside this file. */'
await charts.write({ file: `${root}/dist/monitor/charts/charts.js`, format: 'esm', minify: true, banner })
await charts.close()
for (const [library, names] of [
  ['echarts', ['LICENSE', 'NOTICE', 'licenses']],
  ['zrender', ['LICENSE']],
])
  for (const name of names)
    cpSync(
      `${root}/node_modules/${library}/${name}`,
      `${root}/dist/monitor/charts/licences/${library}/${name}`,
      {
        recursive: true,
      },
    )

// The dashboard. Its script loads the charts from the bundle above.
const page = await rolldown({
  input: `${root}/src/monitor/page/page.ts`,
  platform: 'browser',
  external: /\/charts\/charts\.js$/,
})
await page.write({ file: `${root}/dist/monitor/page/page.js`, format: 'esm', minify: true })
await page.close()
for (const name of ['index.html', 'page.css'])
  cpSync(`${root}/src/monitor/page/${name}`, `${root}/dist/monitor/page/${name}`)

// The files of the private copy (src/base/installation/installation.ts).
const graph = await rolldown({
  input: lazy.map((name) => `${root}/dist/${name}`),
  platform: 'node',
  external: packages,
})
await graph.generate()
const modules = (await graph.watchFiles).map((path) => pathToFileURL(path).href.slice(dist.length))
await graph.close()
const files = [
  '../package.json',
  'programs.json',
  ...['import-module', 'node', 'node-rest', 'holder', 'holder-rest', 'operator'].map((name) => `${name}.cjs`),
  ...['page/index.html', 'page/page.css', 'page/page.js', 'charts/charts.js'].map(
    (name) => `monitor/${name}`,
  ),
  ...modules.filter((name) => name.endsWith('.js')),
]
// Only the load generator uses the histograms.
const { 'hdr-histogram-js': _, ...needed } = { ...dependencies, ...optionalDependencies }
const programs = {
  version: manifest.version,
  files: [...new Set(files)].sort(),
  packages: Object.keys(needed),
}
writeFileSync(`${root}/dist/programs.json`, JSON.stringify(programs))

// File tracers, such as the one in Next.js, do not look inside a program that is loaded by path. The entry
// points therefore name every file and package, in a function that is never called.
const references = [
  ...programs.files.map((name) => `new URL('./${name}', import.meta.url)`),
  ...programs.packages.map((name) => `load('${name}')`),
]
const traced = (body) => `\nfunction filesForTracers() {\n${body}\n}\n`
const loader = 'const load = createRequire(import.meta.url);'
appendFileSync(`${root}/dist/ringspun.js`, traced(`${loader}\nreturn [${references.join(',\n')}];`))
appendFileSync(`${root}/dist/ringspun.cjs`, traced("return import('./ringspun.js');"))

// Node.js parses the `exports` of the nearest manifest again for every import. This short manifest spares the
// tests that work, since they load the modules one by one. It is not part of the package.
writeFileSync(`${root}/dist/package.json`, JSON.stringify({ type: manifest.type }))

writeFileSync(stamp, sources)
