// Tests the package as users receive it: its files, its exports and its manifest. The checks that need a
// registry (linting the tarball, installing it, and other versions of Node.js) are in
// scripts/package/check-package.mjs.

import { execFile } from 'node:child_process'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { rolldown } from 'rolldown'
import { beforeAll, describe, expect, it } from 'vitest'
import * as source from '../../dist/index.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

const root = fileURLToPath(new URL('../..', import.meta.url))
const run = promisify(execFile)

interface Manifest {
  readonly name: string
  readonly bin: Record<string, string>
  readonly exports: Record<
    '.',
    Record<'module-sync' | 'import' | 'require', { types: string; default: string }>
  >
  readonly engines: { node: string }
  readonly scripts: Record<string, string>
  readonly dependencies: Record<string, string>
  readonly optionalDependencies: Record<string, string>
  readonly devDependencies: Record<string, string>
  readonly peerDependencies: Record<string, string>
}

const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as Manifest

describe('the packed files', () => {
  let files: string[]

  beforeAll(async () => {
    const { stdout } = await run('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
      cwd: root,
      shell: process.platform === 'win32',
    })
    const [packed] = JSON.parse(stdout) as [{ files: { path: string }[] }]
    files = packed.files.map(({ path }) => path)
  })

  it('are only the build, the documentation and the examples', () => {
    const others = files
      .filter(
        (path) =>
          !/^dist\/|^docs\/.*\.md$|^docs\/internals\/figures\/|^examples\/.*\.(mjs|md|py)$/.test(path),
      )
      .sort()
    const papers = ['ARCHITECTURE.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'LICENSE', 'README.md']
    expect(others).toEqual([...papers, 'docs/dashboard.png', 'package.json'])
  })

  it('include every file to which the README links', () => {
    const readme = readFileSync(join(root, 'README.md'), 'utf8')
    const links = [...readme.matchAll(/\]\((?!https?:|#)([^)#]+)/g)].map(([, path]) => path as string)
    expect(links.length).toBeGreaterThan(5)
    for (const link of links) expect(files.some((path) => path.startsWith(link))).toBe(true)
  })

  it('include the entry, its types, the command and the programs of threads and processes', () => {
    const entries = Object.values(manifest.exports['.']).flatMap((entry) => [entry.types, entry.default])
    const programs = ['node', 'node-rest', 'holder', 'holder-rest'].map((name) => `dist/${name}.cjs`)
    const wanted = [...entries, manifest.bin['ringspun'] as string, ...programs]
    expect(files).toEqual(expect.arrayContaining(wanted.map((path) => path.replace(/^\.\//, ''))))
  })

  it('have no import() in the node bundle, because it would fail in code from the V8 code cache', () => {
    expect(readFileSync(join(root, 'dist/node-rest.cjs'), 'utf8')).not.toMatch(/\bimport\(/)
  })
})

describe('the exports', () => {
  const entry = manifest.exports['.'].import.default

  it('are those of src/index.ts', async () => {
    const built = (await import(join(root, entry))) as object
    expect(Object.keys(built).sort()).toEqual(['Cluster', 'RingspunError', 'checkMerge', 'version'])
    expect(Object.keys(built).sort()).toEqual(Object.keys(source).sort())
  })

  it('of the other entry points are the documented names, and no internals', async () => {
    const named = {
      keyv: 'keyvStore',
      bentocache: 'bentocacheDriver',
      unstorage: 'unstorageDriver',
      undici: 'undiciStore',
      session: 'sessionStore',
      next: 'nextCacheHandler nextIncrementalCacheHandler',
      'rate-limit': 'expressRateLimitStore fastifyRateLimitStore rateLimiterClient',
      redis: 'redisTier',
      jetstream: 'jetstream',
      bullmq: 'bullmq connection',
      testing: 'clock',
      sim: 'simulate',
      load: 'runByTurns runLoad searchRate',
      monitor: 'metricsOf monitorCluster',
    }
    const load = createRequire(join(root, 'package.json'))
    const names = Object.keys(manifest.exports).filter((name) => !/^\.$|json$/.test(name))
    const found = names.map((name) => [
      name.slice(2),
      Object.keys(load(`ringspun${name.slice(1)}`))
        .sort()
        .join(' '),
    ])
    expect(Object.fromEntries(found)).toEqual(named)
  })

  it('are shared by import and require, with a separate copy for programs that cannot require ES modules', async () => {
    const load = createRequire(import.meta.url)
    const code =
      "import('ringspun').then((it) => process.exit(it.Cluster === require('ringspun').Cluster ? 0 : 1))"
    await run(process.execPath, ['-e', code], { cwd: root })
    const other = load(join(root, manifest.exports['.'].require.default)) as object
    expect(Object.keys(other).sort()).toEqual(Object.keys(source).sort())
  })

  it('recognize the errors of the other copy with instanceof', async () => {
    const load = createRequire(import.meta.url)
    const required = load(join(root, manifest.exports['.'].require.default)) as typeof source
    const imported = (await import(join(root, entry))) as typeof source
    expect(imported.RingspunError).not.toBe(required.RingspunError)
    const adapters = Object.entries(manifest.exports).filter(([, { require }]) =>
      require?.default.startsWith('./dist/adapters/'),
    )
    expect(adapters.length).toBeGreaterThan(5)
    for (const [name, { import: module, require }] of adapters)
      for (const made of [await import(join(root, module.default)), load(join(root, require.default))])
        for (const make of Object.values(made).filter((each) => typeof each === 'function'))
          for (const { RingspunError } of [imported, required, source])
            await expect(async () => make(undefined), name).rejects.toThrow(RingspunError)
    class OwnError extends imported.RingspunError {}
    const own = new OwnError('closed', 'it is closed')
    expect([own instanceof OwnError, own instanceof required.RingspunError]).toEqual([true, true])
    expect(new required.RingspunError('closed', '') instanceof OwnError).toBe(false)
    for (const other of [undefined, null, 'text', new Error('text'), { code: 'closed' }])
      expect(other instanceof imported.RingspunError).toBe(false)
  })

  it('need no adapter library, not even for types, except ringspun/jetstream and the types of ringspun/bullmq', () => {
    const libraries = Object.keys(manifest.peerDependencies).join('|')
    const naming = new RegExp(
      `^(import|export) (.*from )?'(${libraries})['/]|(require|import)\\(["'](${libraries})["'/]`,
      'm',
    )
    const dist = join(root, 'dist')
    const modules = readdirSync(dist, { recursive: true, encoding: 'utf8' }).filter((path) =>
      /\.(js|cjs|d\.ts)$/.test(path),
    )
    const found = modules.filter((path) => naming.test(readFileSync(join(dist, path), 'utf8')))
    expect(found.length).toBeGreaterThan(1)
    expect(found.filter((path) => !/^adapters.(jetstream|bullmq.*\.d\.ts$)/.test(path))).toEqual([])
  })

  it('are the only way into the package', async () => {
    const reach = run(
      process.execPath,
      ['--input-type=module', '-e', "import 'ringspun/dist/base/errors.js'"],
      { cwd: root },
    )
    await expect(reach).rejects.toThrow('ERR_PACKAGE_PATH_NOT_EXPORTED')
  })
})

describe('a user error', () => {
  const program = (text: string, name: string) => {
    const file = join(temporary(), name)
    writeFileSync(file, text)
    return file
  }

  it('in an option next to `shared` is reported by the compiler', async () => {
    const entry = JSON.stringify(join(root, 'dist/index.js'))
    const text = `import { Cluster } from ${entry}\nvoid Cluster.open({ dir: 'data', shared: true, nodez: 3 })`
    const compiler = join(root, 'node_modules/typescript/bin/tsc')
    const options = [
      '--ignoreConfig',
      '--noEmit',
      '--skipLibCheck',
      '--module',
      'nodenext',
      '--target',
      'es2023',
    ]
    const types = ['--typeRoots', join(root, 'node_modules/@types'), '--types', 'node']
    const compiling = run(process.execPath, [compiler, ...options, ...types, program(text, 'typo.mts')])
    await expect(compiling).rejects.toMatchObject({
      stdout: expect.stringMatching(/'nodez' does not exist.*'nodes'/),
    })
  })

  it('of bundling ringspun is reported when a cluster is opened', async () => {
    const entry = JSON.stringify(join(root, 'dist/ringspun.js'))
    const input = program(`import { Cluster } from ${entry}\nawait Cluster.open()`, 'app.mjs')
    const bundle = await rolldown({
      input,
      platform: 'node',
      resolve: { modules: [join(root, 'node_modules')] },
    })
    const file = join(dirname(input), 'out/app.mjs')
    await bundle.write({ file, format: 'esm', codeSplitting: false })
    await expect(run(process.execPath, [file])).rejects.toMatchObject({
      stderr: expect.stringContaining('--packages=external'),
    })
  })
})

describe('the manifest', () => {
  it('pins every dependency to one version', () => {
    const { dependencies, optionalDependencies, devDependencies } = manifest
    const all = Object.entries({ ...dependencies, ...optionalDependencies, ...devDependencies })
    const loose = all.filter(([, wanted]) => !/^((npm:[\w@/.-]+@)?\d+\.\d+\.\d+|file:.+)$/.test(wanted))
    expect(loose).toEqual([])
  })

  it('has types for every subpath under the old module resolution, which ignores exports', () => {
    const { exports, typesVersions } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    const subpaths = Object.keys(exports).filter((name) => !/^\.$|json$/.test(name))
    const typesOf = (name: string) => (exports[name].import?.types ?? exports[name].types) as string
    expect(typesVersions['*']).toEqual(
      Object.fromEntries(subpaths.map((name) => [name.slice(2), [typesOf(name)]])),
    )
  })

  it('agrees with the lock file', () => {
    const lock = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
      packages: Record<string, Partial<Manifest>>
    }
    expect(lock.packages['']?.dependencies).toEqual(manifest.dependencies)
    expect(lock.packages['']?.optionalDependencies).toEqual(manifest.optionalDependencies)
    expect(lock.packages['']?.devDependencies).toEqual(manifest.devDependencies)
  })

  it('has a lock file with the packages of every platform, which npm ci needs in a fresh clone', () => {
    const lock = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
      packages: Record<string, { optionalDependencies?: Record<string, string> }>
    }
    const paths = Object.keys(lock.packages)
    const missing = Object.values(lock.packages)
      .flatMap(({ optionalDependencies }) => Object.keys(optionalDependencies ?? {}))
      .filter((name) => !paths.some((path) => path.endsWith(`node_modules/${name}`)))
    expect(missing).toEqual([])
  })

  it('runs nothing on the machine of the user who installs it', () => {
    // `prepare` runs where the package is built: in its own clone, and for an installation from a git URL.
    const hooks = ['preinstall', 'install', 'postinstall'].filter((hook) => hook in manifest.scripts)
    expect(hooks).toEqual([])
  })

  it('requires the version of Node.js that its @types/node describes', () => {
    expect(manifest.engines.node).toBe('>=26')
    expect(manifest.devDependencies['@types/node']).toMatch(/^26\./)
  })
})

describe('the command', () => {
  const main = join(root, manifest.bin['ringspun'] as string)

  it('begins with a shebang, and is executable', () => {
    expect(readFileSync(main, 'utf8').split('\n')[0]).toBe('#!/usr/bin/env node')
    if (process.platform !== 'win32') expect(statSync(main).mode & 0o111).not.toBe(0)
  })

  it('prints its version', async () => {
    const { stdout } = await run(process.execPath, [main, '--version'])
    expect(stdout).toBe(`${source.version}\n`)
  })

  it('exits with status 64 and a suggestion when an option is misspelled', async () => {
    const misspelt = run(process.execPath, [main, 'serve', '--prot', '1'])
    await expect(misspelt).rejects.toMatchObject({
      code: 64,
      stderr: expect.stringContaining('did you mean --port?'),
    })
  })
})
