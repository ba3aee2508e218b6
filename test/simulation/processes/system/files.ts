// The file system of the simulated processes. The files are real, but every call is synchronous underneath,
// and callbacks arrive in virtual time. Nothing is fsynced, because the simulation has no power failures.
//
// Invariant: a descriptor is closed when its thread dies, which releases its lock. In /proc, a process sees
// only the descriptors of live simulated processes.

import * as fs from 'node:fs'
import { type Libc, libc } from '../../../../dist/base/system/libc.js'
import { currentThread, perSystem, type Thread } from './thread.js'

class Files {
  private readonly open = new Map<number, { readonly thread: Thread; readonly close: () => void }>()

  own(thread: Thread, descriptor: number, closeFile: (descriptor: number) => void): number {
    const close = () => {
      this.open.delete(descriptor)
      thread.atExit.delete(close)
      closeFile(descriptor)
    }
    this.open.set(descriptor, { thread, close })
    thread.atExit.add(close)
    return descriptor
  }

  close(descriptor: number): void {
    const file = this.open.get(descriptor)
    if (file === undefined) throw Object.assign(new Error('bad file descriptor'), { code: 'EBADF' })
    file.close()
  }

  /** Hides the real /proc and /sys, and translates the paths of simulated descriptors. */
  realPath<T>(path: T): T | string {
    if (typeof path !== 'string' || !/^\/(proc|sys)\//.test(path)) return path
    const [, pid, descriptor] = /^\/proc\/(\d+)\/fd\/(\d+)$/.exec(path) ?? []
    const isOpen = this.open.get(Number(descriptor))?.thread.process.pid === Number(pid)
    return isOpen ? `/proc/self/fd/${descriptor}` : `${currentThread().system.dir}/missing`
  }
}

type Call = (...args: unknown[]) => unknown

const real = fs as unknown as Record<string, Call>
const files = perSystem(() => new Files())
const space = { type: 0xef53, bsize: 4096, blocks: 2 ** 26, bfree: 2 ** 25, bavail: 2 ** 25 }

const synchronous: Record<string, Call> = {
  ...Object.fromEntries(
    Object.keys(fs)
      .filter((name) => name.endsWith('Sync'))
      .map((name): [string, Call] => [
        name,
        (path, ...rest) => real[name]?.(files().realPath(path), ...rest),
      ]),
  ),
  openSync: (path, ...rest) =>
    files().own(currentThread(), real['openSync']?.(files().realPath(path), ...rest) as number, fs.closeSync),
  closeSync: (descriptor) => files().close(descriptor as number),
  fsyncSync() {},
  fdatasyncSync() {},
  statfsSync: () => space,
  writeSync(descriptor, data, ...rest) {
    if ((descriptor as number) > 2) return real['writeSync']?.(descriptor, data, ...rest)
    if (descriptor === 1) currentThread().process.output?.write(data as string)
    return (data as string).length
  },
}

function later<T>(act: () => T): Promise<T> {
  return new Promise<void>((resolve) => currentThread().soon(resolve)).then(act)
}

const call = (name: string, ...args: unknown[]) => later(() => synchronous[`${name}Sync`]?.(...args))
const asynchronous = 'close fdatasync fsync rm stat statfs truncate unlink write writeFile'.split(' ')

/** Replaces `node:fs/promises`. */
export const filePromises = {
  ...Object.fromEntries(asynchronous.map((name): [string, Call] => [name, (...args) => call(name, ...args)])),
  async open(...args: unknown[]) {
    const fd = await call('open', ...args)
    const sync = () => call('fsync', fd)
    const writeFile = (data: unknown) => call('writeFile', fd, data)
    return { fd, sync, datasync: sync, writeFile, close: () => call('close', fd) }
  },
}

function withCallback(name: string): Call {
  return (...args) => {
    const done = args.pop() as (error: unknown, result?: unknown) => void
    call(name, ...args).then((result) => done(null, result), done)
  }
}

/** Replaces `node:fs`. */
export const fileSystem = {
  constants: fs.constants,
  promises: filePromises,
  ...synchronous,
  ...Object.fromEntries(asynchronous.map((name) => [name, withCallback(name)])),
}

/** The C library, without the calls that concern the real process or disk. */
export function simulatedLibc(): Libc | undefined {
  const system = libc()
  return (
    system && {
      ...system,
      mallocTrim: undefined,
      statvfs: undefined,
      memfdCreate(name, flags) {
        const descriptor = system.memfdCreate(name, flags)
        return descriptor < 0 ? descriptor : files().own(currentThread(), descriptor, system.close)
      },
      close(descriptor) {
        files().close(descriptor)
        return 0
      },
    }
  )
}
