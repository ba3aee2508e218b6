// Finds the real functions behind fake timers that a test has installed before it imported the package.
// Jest, Vitest and Sinon all use @sinonjs/fake-timers, and node:test has its own fakes.
//
// Invariant: without fakes, every function here returns what Node provides.

import { runInNewContext } from 'node:vm'
import { nodeProcess } from './node-process.js'

type Timers = Pick<
  typeof import('node:timers'),
  'clearInterval' | 'clearTimeout' | 'setImmediate' | 'setInterval' | 'setTimeout'
>

/** Each of Sinon's fakes refers to its clock, which keeps the original for `uninstall`. */
export function unfaked<T, K extends keyof T & string>(owner: T, name: K): T[K] {
  return (owner[name] as { clock?: Record<string, T[K]> } | undefined)?.clock?.[`_${name}`] ?? owner[name]
}

export function realDate(): DateConstructor {
  return 'clock' in Date || 'isMock' in Date ? runInNewContext('Date') : Date
}

export function realTimers(timers: Timers): Timers {
  const found = {
    clearInterval: unfaked(timers, 'clearInterval'),
    clearTimeout: unfaked(timers, 'clearTimeout'),
    setImmediate: unfaked(timers, 'setImmediate'),
    setInterval: unfaked(timers, 'setInterval'),
    setTimeout: unfaked(timers, 'setTimeout'),
  }
  // The fakes of node:test are private methods, bound to its tracker.
  return Object.values(found).some(({ name }) => name.startsWith('bound #')) ? rebuildTimers() : found
}

/**
 * node:test keeps the originals private. Node's own modules still create real timers, and an async hook
 * reveals their classes. test/client/test-runners.long.test.ts checks the constructors' arguments.
 */
function rebuildTimers(): Timers {
  const classes: Record<string, unknown> = {}
  const hook = process.getBuiltinModule('node:async_hooks').createHook({
    init(_id, type, _trigger, resource) {
      classes[type] = resource.constructor
    },
  })
  hook.enable()
  ;new (process.getBuiltinModule('node:net').Socket)().setTimeout(1).destroy()
  void process.getBuiltinModule('node:timers/promises').scheduler.yield()
  hook.disable()
  const { Timeout, Immediate } = classes as {
    Timeout: new (run: unknown, ms: number, args: unknown[], repeats: boolean, hasRef: true) => NodeJS.Timeout
    Immediate: new (run: unknown, args: unknown[]) => NodeJS.Immediate
  }
  const starter =
    (repeats: boolean) =>
    (run: unknown, ms: number, ...args: unknown[]) =>
      new Timeout(run, ms, args, repeats, true).refresh()
  const clear = (timer?: NodeJS.Timeout) => void timer?.close()
  return {
    clearInterval: clear,
    clearTimeout: clear,
    setImmediate: (run: unknown, ...args: unknown[]) => new Immediate(run, args),
    setInterval: starter(true),
    setTimeout: starter(false),
  } as unknown as Timers
}

/** Sinon's default, which stops Node's own streams and sockets. Jest fakes only its copy of `process`. */
export function isNextTickFaked(): boolean {
  return unfaked(nodeProcess, 'nextTick') !== nodeProcess.nextTick
}

/** Loads a package that captures `queueMicrotask`, so that it gets the real one. */
export function withRealMicrotasks<T>(load: () => T): T {
  const [current, real] = [globalThis.queueMicrotask, unfaked(globalThis, 'queueMicrotask')]
  if (current === real) return load()
  globalThis.queueMicrotask = real
  try {
    return load()
  } finally {
    globalThis.queueMicrotask = current
  }
}
