// Runs the changes to a data directory's small files, with or without blocking the thread. A change is a
// generator that yields each file that must be fsynced before it continues, so both ways make the same system
// calls in the same order.
//
// Invariant: the changes of a queue run one at a time, in the order of their calls. A synchronous caller,
// such as `cluster.bucket()`, first completes the earlier ones.

import { closeSync, fsync, fsyncSync, openSync } from 'node:fs'

interface Unsynced {
  readonly file: number
  readonly path: string
}

/** A failed fsync is thrown at the `yield`. Other code may run there, but no other change of the queue. */
export type DiskSteps<R = void> = Generator<Unsynced, R, void>

export function* syncDirectorySteps(path: string): DiskSteps {
  // Windows cannot fsync a directory. Its file system journal keeps names consistent.
  if (process.platform === 'win32') return
  const file = openSync(path, 'r')
  try {
    yield { file, path }
  } finally {
    closeSync(file)
  }
}

/** Runs a change on this thread. */
export function runSteps<R>(steps: DiskSteps<R>): R {
  let step = steps.next()
  while (!step.done) {
    const { file } = step.value
    step = resume(
      steps,
      errorOf(() => fsyncSync(file)),
    )
  }
  return step.value
}

function resume<R>(steps: DiskSteps<R>, error: unknown): IteratorResult<Unsynced, R> {
  return error ? steps.throw(error) : steps.next()
}

function errorOf(act: () => void): unknown {
  try {
    return void act()
  } catch (error) {
    return error
  }
}

/**
 * Each background fsync gets its own descriptor, because it may be repeated meanwhile, and Linux reports a
 * write error only once per descriptor. On Windows, a second one would keep the file from being replaced.
 */
function reopen({ file, path }: Unsynced): { readonly file: number; close(): unknown } {
  if (process.platform === 'win32') return { file, close: () => undefined }
  const own = openSync(path, 'r')
  return { file: own, close: () => errorOf(() => closeSync(own)) }
}

/** A second way to the disk, for an fsync that is stuck in the queue of libuv's pool. */
export interface SyncBypass {
  /** Resolves to true if it has fsynced the file, and to false if it leaves that to the pool. */
  syncIfBusy(file: number): Promise<boolean>
}

/** Calls `done` for each fsync that ends. The first result counts. */
function syncInBackground(
  unsynced: Unsynced,
  bypass: SyncBypass | undefined,
  done: (error: unknown) => void,
): void {
  if (bypass !== undefined) {
    const spare = reopen(unsynced)
    bypass
      .syncIfBusy(spare.file)
      .finally(spare.close)
      .then((isSynced) => isSynced && done(undefined), done)
  }
  const own = reopen(unsynced)
  fsync(own.file, (error) => {
    const closeError = own.close()
    done(error ?? closeError)
  })
}

export class DiskQueue {
  bypass: SyncBypass | undefined
  /** These generators settle their own promises, and never throw. */
  private readonly changes: DiskSteps[] = []
  private readonly named = new Map<string, Promise<void>>()
  /** The fsync for which the first change is waiting. */
  private awaited: Unsynced | undefined
  /** True while the code of a change is on the stack. */
  private isInChange = false

  /** `check` runs after each background fsync, and throws if the files must no longer be touched. */
  constructor(private readonly check: () => void = () => {}) {}

  /** Runs a change without waiting for an fsync on this thread. It starts at once if the queue is empty. */
  run<R>(steps: DiskSteps<R>): Promise<R> {
    return new Promise((resolve, reject) => {
      this.changes.push(settling(steps, resolve, reject))
      this.start()
    })
  }

  /** Like `run`, but callers share the change of this name until it has ended. */
  runShared(name: string, steps: DiskSteps): Promise<void> {
    const running = this.named.get(name) ?? this.run(steps).finally(() => this.named.delete(name))
    this.named.set(name, running)
    return running
  }

  /** Runs a change on this thread, after the queued ones. Within a change, it becomes part of that change. */
  runNow<R>(steps: DiskSteps<R>): R {
    if (this.isInChange) return runSteps(steps)
    this.finish()
    this.isInChange = true
    try {
      return runSteps(steps)
    } finally {
      this.isInChange = false
      this.start()
    }
  }

  /** Completes the queued changes on this thread. Within a change, it does nothing. */
  finish(): void {
    while (!this.isInChange && this.awaited !== undefined) {
      const { file } = this.awaited
      this.advance(errorOf(() => fsyncSync(file)) ?? errorOf(this.check))
    }
  }

  /** Resolves when the changes that are queued now have ended. */
  drained(): Promise<void> {
    return this.run((function* () {})())
  }

  private start(): void {
    if (!this.isInChange && this.awaited === undefined) this.continueInBackground(undefined)
  }

  private continueInBackground(error: unknown): void {
    this.advance(error)
    const { awaited } = this
    if (awaited === undefined) return
    const done = (failure: unknown) => {
      // Otherwise `finish` has taken over, or the other fsync ended first.
      if (this.awaited === awaited) this.continueInBackground(failure ?? errorOf(this.check))
    }
    const failure = errorOf(() => syncInBackground(awaited, this.bypass, done))
    if (failure) done(failure)
  }

  /** Runs changes until one needs an fsync. `error` is the result of the previous fsync. */
  private advance(error: unknown): void {
    const { changes } = this
    this.awaited = undefined
    this.isInChange = true
    for (let thrown = error; changes.length > 0 && this.awaited === undefined; thrown = undefined) {
      const step = resume(changes[0] as DiskSteps, thrown)
      if (step.done) changes.shift()
      else this.awaited = step.value
    }
    this.isInChange = false
  }
}

function* settling<R>(
  steps: DiskSteps<R>,
  resolve: (result: R) => void,
  reject: (error: unknown) => void,
): DiskSteps {
  try {
    resolve(yield* steps)
  } catch (error) {
    reject(error)
  }
}
