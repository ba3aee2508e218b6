// Chooses the Node.js flags for node threads. By default, a thread inherits all of its parent's flags, and
// reloads whatever the application preloads with `--import` or `--require`: agents, setup code, even the
// application's own cluster. Under `--inspect-brk`, it also waits for a debugger that may never attach to it.
// In both cases, node threads get only the per-thread flags that must also apply to them. Process-wide flags,
// such as V8's, apply to all threads anyway, and a thread rejects them.

import { basename, resolve } from 'node:path'

/** Flags that load modules before the program. */
const preloads: ReadonlySet<string> = new Set([
  '--require',
  '-r',
  '--import',
  '--loader',
  '--experimental-loader',
])

/** Flags with which a thread waits for a debugger. */
const pausing: ReadonlySet<string> = new Set(['--inspect-brk', '--inspect-brk-node', '--inspect-wait'])

/** Per-thread flags that take a value, either after `=` or as the next argument. */
const valued: ReadonlySet<string> = new Set([
  '--conditions',
  '-C',
  '--disable-warning',
  '--redirect-warnings',
  '--allow-fs-read',
  '--allow-fs-write',
])

/** Per-thread flags without a value: permissions, package resolution, warnings and errors. */
const plain: ReadonlySet<string> = new Set([
  '--permission',
  '--experimental-permission',
  '--permission-audit',
  '--allow-addons',
  '--allow-child-process',
  '--allow-inspector',
  '--allow-net',
  '--allow-wasi',
  '--allow-worker',
  '--preserve-symlinks',
  '--preserve-symlinks-main',
  '--no-global-search-paths',
  '--no-addons',
  '--enable-source-maps',
  '--frozen-intrinsics',
  '--no-deprecation',
  '--pending-deprecation',
  '--throw-deprecation',
  '--trace-deprecation',
  '--no-warnings',
  '--trace-warnings',
  '--trace-uncaught',
  '--trace-exit',
])

export interface ThreadFlags {
  readonly execArgv: string[]
  readonly env: NodeJS.ProcessEnv
}

interface Flag {
  readonly name: string
  readonly value: string | undefined
  readonly words: readonly string[]
}

/** Returns undefined if threads can inherit all flags, which profiling them with `--cpu-prof` requires. */
export function threadFlags(
  execArgv: readonly string[] = process.execArgv,
  env: NodeJS.ProcessEnv = process.env,
): ThreadFlags | undefined {
  const flags = [...flagsOf(wordsOf(env['NODE_OPTIONS'] ?? '')), ...flagsOf(execArgv)]
  if (!flags.some((flag) => isOfApplication(flag) || pausing.has(flag.name))) return undefined
  const { NODE_OPTIONS: _, ...rest } = env
  const kept = flags.filter((flag) => !isOfApplication(flag) && isKept(flag))
  return { execArgv: kept.flatMap(({ words }) => words), env: rest }
}

/** Returns the flags that a new process needs to resolve packages: the preloads of Yarn's Plug'n'Play. */
export function resolverFlags(
  execArgv: readonly string[] = process.execArgv,
  env: NodeJS.ProcessEnv = process.env,
): string[] {
  const flags = [...flagsOf(wordsOf(env['NODE_OPTIONS'] ?? '')), ...flagsOf(execArgv)]
  return flags
    .filter((flag) => preloads.has(flag.name) && !isOfApplication(flag))
    .flatMap(({ name, value = '' }) => [name, value.startsWith('.') ? resolve(value) : value])
}

/** Returns the command line's flags that a new process needs to load the same modules, such as TypeScript. */
export function loaderFlags(execArgv: readonly string[] = process.execArgv): string[] {
  return flagsOf(execArgv)
    .filter((flag) => isKept(flag) || /-(strip|transform)-types$/.test(flag.name))
    .flatMap(({ words }) => words)
}

function isKept({ name }: Flag): boolean {
  return plain.has(name) || valued.has(name) || preloads.has(name)
}

/**
 * True for the application's own preloads. Yarn's Plug'n'Play preloads `.pnp.cjs`, without which a thread
 * cannot resolve packages.
 */
function isOfApplication({ name, value }: Flag): boolean {
  return preloads.has(name) && !basename(value ?? '').startsWith('.pnp.')
}

function flagsOf(words: readonly string[]): Flag[] {
  const flags: Flag[] = []
  for (let at = 0; at < words.length; at++) {
    const word = words[at] as string
    const equals = word.startsWith('--') ? word.indexOf('=') : -1
    // Node accepts `_` for `-` in names.
    const name = (equals < 0 ? word : word.slice(0, equals)).replaceAll('_', '-')
    const next = words[at + 1]
    if (equals >= 0) flags.push({ name, value: word.slice(equals + 1), words: [word] })
    else if ((preloads.has(name) || valued.has(name)) && next !== undefined) {
      flags.push({ name, value: next, words: [word, next] })
      at++
    } else flags.push({ name, value: undefined, words: [word] })
  }
  return flags
}

/** Splits NODE_OPTIONS as Node does: at spaces outside double quotes, with `\` as the escape within them. */
function wordsOf(options: string): string[] {
  const words: string[] = []
  let word: string | undefined
  let isQuoted = false
  for (let at = 0; at < options.length; at++) {
    const letter = options[at] as string
    if (letter === '"') {
      isQuoted = !isQuoted
      word ??= ''
    } else if (letter === ' ' && !isQuoted) {
      if (word !== undefined) words.push(word)
      word = undefined
    } else word = (word ?? '') + (letter === '\\' && isQuoted ? (options[++at] ?? '') : letter)
  }
  if (word !== undefined) words.push(word)
  return words
}
