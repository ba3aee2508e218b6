// Loads a build of the library into the simulation. It bundles the build's modules, replaces the few that
// need native code or installed files, and evaluates the result with the simulated globals. Other releases
// can also be loaded, because the library has no code for the simulation.

import { basename, dirname, join } from 'node:path'
import { compileFunction } from 'node:vm'
import type { LocalCluster } from '../../../../dist/owner/cluster/cluster.js'
import { globalsOfLibrary } from './environment.js'
import type { Library, ModuleState, Program } from './library.js'
import { type Syntax, withSwappedState } from './module-state.js'
import { System } from './system.js'
import { currentThread } from './thread.js'

/** The only modules of the library that are replaced. Two processes with one `deployment` run one build. */
const stubsOf = (deployment: string): Record<string, string> => ({
  'index.js': `
    export { Cluster } from './processes/open.js'
    export { holdDirectory } from './processes/holder.js'
    export { LocalCluster } from './owner/cluster/cluster.js'
    export { declarePoolOwned } from './runtime/threads/libuv-pool.js'
    export { live, preload } from './runtime/threads/node-thread.js'`,
  'base/installation/installation.js': `
    export const installedAt = '/${deployment}', deploymentId = () => '${deployment}'
    export const areProgramsInstalled = () => true, findProgram = (program) => program()
    export const openCodeFolder = () => {}, keepPrograms = () => {}`,
  'base/system/libc.js': 'export const libc = () => simulation.libc',
  'base/system/wake-pipe.js': 'export const pipeWords = 3, { listenForWakes, PipeWriters } = simulation',
  'runtime/threads/inspect-store.js': 'export const inspectStore = async () => {}',
  'storage/rocksdb/binding.js': 'export const rocksDB = () => {}, preloadRocksDB = () => {}',
  'storage/rocksdb/rocksdb-store.js':
    'export const openRocksStore = (folder, _options, done) => simulation.openStore(folder, done)',
})

async function bundle(dist: string, deployment: string): Promise<string> {
  const [{ rolldown }, { parseAst }] = await Promise.all([import('rolldown'), import('rolldown/parseAst')])
  const stubs = new Map(Object.entries(stubsOf(deployment)).map(([file, code]) => [join(dist, file), code]))
  const build = await rolldown({
    input: join(dist, 'index.js'),
    platform: 'node',
    external: [/^msgpackr/],
    shimMissingExports: true,
    logLevel: 'silent',
    transform: { define: { 'import.meta.url': '"file:///app/dist/program.js"' } },
    plugins: [
      {
        name: 'simulation',
        load: (file) => stubs.get(file),
        transform: {
          filter: { id: /shared-pages\.js$/ },
          // This probe reads the real address space from /proc, which the simulation hides.
          handler: (code) => code.replace('= ownPages(make)', '= make()'),
        },
      },
    ],
  })
  const { output } = await build.generate({ format: 'cjs', codeSplitting: false, comments: false })
  await build.close()
  const { code } = output[0]
  return withSwappedState(code, parseAst(code).body as readonly Syntax[])
}

interface Variables {
  initialize(): ModuleState
  save(state: ModuleState): void
  restore(state: ModuleState): void
}

class LoadedProgram implements Program {
  readonly library = {} as Library & { readonly LocalCluster: typeof LocalCluster }
  private readonly variables: Variables
  private current: ModuleState | undefined
  private readonly ownTypes = new WeakMap<object, boolean>()

  constructor(
    private readonly code: string,
    filename: string,
  ) {
    const globals = { ...globalsOfLibrary(), exports: this.library }
    // The inner function lets the bundle declare the names of globals again.
    const body = `return (function () { 'use strict'; ${code} })()`
    const evaluate = compileFunction(body, Object.keys(globals), { filename })
    // Modules read the clock and the thread's ID while they load, so this needs a thread too.
    const system = new System(0, 0, () => {})
    const loader = {
      library: this.library,
      instantiate: () => [],
      switchTo() {},
      save() {},
      defines: () => false,
    }
    system.spawn('loader', loader).activate()
    try {
      this.variables = evaluate(...Object.values(globals))
    } finally {
      system.close()
    }
    this.revealClusters()
  }

  /** A shared cluster has no `faults`, so the simulation injects them through the holder's own object. */
  private revealClusters(): void {
    const { prototype } = this.library.LocalCluster
    const { start } = prototype
    prototype.start = async function (...args) {
      await start.apply(this, args)
      currentThread().process.cluster = this
    }
  }

  instantiate(): ModuleState {
    this.save()
    this.current = this.variables.initialize()
    return this.current
  }

  switchTo(state: ModuleState): void {
    if (state === this.current) return
    this.save()
    this.variables.restore(state)
    this.current = state
  }

  save(): void {
    if (this.current !== undefined) this.variables.save(this.current)
  }

  defines(type: unknown): boolean {
    return (
      typeof type === 'function' &&
      this.ownTypes.getOrInsertComputed(type, () => this.code.includes(String(type)))
    )
  }
}

const loaded = new Map<string, Program>()

/** `dist` is the real path of a build's modules. Do not call this while a simulation is running. */
export async function loadProgram(dist: string, deployment: 'current' | 'previous'): Promise<Program> {
  const key = `${deployment} ${dist}`
  const filename = `${basename(dirname(dist))}-bundle.cjs`
  const program = loaded.get(key) ?? new LoadedProgram(await bundle(dist, deployment), filename)
  loaded.set(key, program)
  return program
}
