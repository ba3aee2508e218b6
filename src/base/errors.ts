// Every error that a user can see, with its code, outcome and remedy.
//
// Invariant: a *refused* operation had no effect. An *indeterminate* one may have taken effect, or may still
// do so. Codes are part of the public interface; messages and remedies are not.

/** `'refused'`: the operation had no effect. `'indeterminate'`: it may have taken effect, or still may. */
export type Outcome = 'refused' | 'indeterminate'

interface ErrorDefinition {
  readonly outcome: Outcome
  readonly remedy: string
}

const refused = (remedy: string): ErrorDefinition => ({ outcome: 'refused', remedy })
const indeterminate = (remedy: string): ErrorDefinition => ({ outcome: 'indeterminate', remedy })

export const errorTable = {
  // Invalid arguments.
  'key-empty': refused('use a key of at least 1 byte'),
  'key-too-large': refused('use a key of at most 65,536 bytes, for example a hash of the long key'),
  'key-invalid': refused('pass a string or a Uint8Array as the key'),
  'bucket-invalid': refused(
    'use only the characters A-Z a-z 0-9 _ . : - in the name: 1 to 64 of them for a bucket, 1 to 48 for a cache',
  ),
  'value-too-large': refused(
    "store a smaller value, split it, or raise the limit: the cluster's `valueBytesMax` (at most 64 MiB) and, if the home is a NATS server, its `max_payload`",
  ),
  'value-invalid': refused(
    'pass bytes, a string or plain data such as objects, arrays, numbers and dates; Map, Set, functions and circular references cannot be stored',
  ),
  'value-undecodable': refused(
    "read the key with codec 'bytes': the value was not written with this bucket's codec",
  ),
  'option-unknown': refused('correct the name of the option, or remove it'),
  'option-invalid': refused('correct the option or argument that the message names'),
  'quorum-invalid': refused('use 1 <= r <= n, 1 <= w <= n, 0 <= dw <= w and n <= nodes'),
  'expiry-invalid': refused(
    'use a `ttl` greater than 0, or an `expiresAt` in milliseconds since 1970, no later than the year 9999',
  ),
  'context-invalid': refused('pass the context exactly as a get or put returned it, or omit it'),
  'context-mismatch': refused('use a context only with the bucket and key that it came from'),
  'context-too-large': refused('pass the context exactly as a get or put returned it'),
  'too-many-siblings': refused(
    "read the key, merge its values and put the result with the context of that read, or set the bucket's `conflicts` to 'last-write-wins', which drops all but the latest sibling",
  ),
  'batch-too-large': refused('split the batch into smaller batches'),
  'transaction-too-large': refused(
    'use fewer keys, shorter keys or smaller values in one transaction; its new values together must fit in `valueBytesMax`',
  ),
  'cursor-invalid': refused('restart the scan or range without a cursor'),
  'type-mismatch': refused(
    'use the methods for the type that the key or field holds (counter, map, set or plain value), or delete it first',
  ),
  'number-invalid': refused(
    'use integers that fit in 64 bits, and increment only numeric values; read the key to see its current value',
  ),
  'merge-invalid': refused(
    'make the merge function synchronous, commutative, associative and idempotent, and test it with checkMerge',
  ),
  'membership-invalid': refused(
    "check the cluster's current members, and plan a change that is valid for them",
  ),
  // Cache loaders.
  'loader-timeout': refused(
    "raise the cache's `timeout`, and pass the loader's `signal` to the calls that it awaits; the cache retries after `retryAfter`",
  ),
  'loader-empty': refused(
    'return null from the loader if the value does not exist; undefined cannot be cached',
  ),
  // The state of the cluster.
  'condition-failed': refused(
    "read the key and decide again: it already has a value ('absent', NX), has no value ('present', XX), has changed ('unchanged'), or the result would be outside `min` and `max`",
  ),
  'bucket-dropped': refused('call `cluster.bucket()` with the options of the bucket to create it again'),
  'lock-timeout': refused('retry later, or raise the `timeout`: another owner holds the lock'),
  unavailable: refused(
    'wait until enough replicas are up, free space if a disk is full, or use a smaller quorum; if the home is unreachable, check its server',
  ),
  overloaded: refused(
    'send fewer requests at a time, as putMany and getMany do, or raise the `timeout` so that they can wait longer; retry only after a pause',
  ),
  'memory-full': refused(
    "delete keys or give them a `ttl`, set `dir` to keep the data on disk, or raise the `memory` of the cluster or the bucket; lower `reapAfterMs` if values expire faster than they are purged; data that may be evicted belongs in a cache, or in a bucket with `conflicts` and `durability: 'memory'`",
  ),
  'index-too-large': refused(
    "index fewer fields, shorter fields or fewer keys: each node's indexes have a memory limit, and the node retries after a minute",
  ),
  recovering: refused(
    'retry shortly: the replica is catching up, or the partition is moving to another node',
  ),
  'decider-changed': refused("retry shortly: leadership of this key's partition is moving to another node"),
  unreadable: refused(
    'run `ringspun repair --deep` to compare and repair the replicas: a stored copy is corrupt (checksum mismatch)',
  ),
  'data-lost': refused(
    'restore a backup, or stop the application and run `ringspun check` and `ringspun accept-loss`: all replicas of a range of keys were corrupt, so a missing key may have existed',
  ),
  aborted: refused('send the request again if you still need it: it was aborted before it was sent'),
  expired: refused(
    'if the deadline passed, raise the `timeout` or reduce the number of concurrent requests; if a read lost its snapshot, start it again',
  ),
  'handle-invalid': refused('pass the value returned by cluster.handle(), from the same version of ringspun'),
  'owner-only': refused('run the command named in the message, or open the cluster without `shared`'),
  'too-many-clients': refused(
    'close an attached cluster that is no longer used, or reuse one cluster object per thread',
  ),
  draining: refused('reopen the cluster: it is shutting down'),
  closed: refused('reopen the cluster, or close it only after its last use'),
  // Indeterminate outcomes.
  deadline: indeterminate(
    'retry; before you repeat a write, read the key to see whether the write took effect',
  ),
  'coordinator-lost': indeterminate('read the key to see whether the write took effect'),
  'quorum-lost': indeterminate('read the key to see whether the write took effect'),
  'storage-failed': indeterminate('check the disk, then read the key to see whether the write took effect'),
  'aborted-in-flight': indeterminate('read the key to see whether the write took effect'),
  'batch-incomplete': indeterminate(
    'read the keys to see which ones were written, or repeat the whole batch if that is safe',
  ),
  'lock-lost': indeterminate(
    'check what the work has done, because another owner may have run at the same time; raise `ttl` if the work blocks the event loop',
  ),
  'tier-failed': indeterminate(
    "check the server behind the cache's shared tier, then repeat the change; a cache's `getOrSet` works without that server, but an adapter's `set` does not",
  ),
  'home-pending': indeterminate(
    'do not repeat the write: it is stored on this host and will be replicated as soon as the home responds (status().home shows the cause of the delay)',
  ),
  // The data directory and the process.
  'data-dir-locked': refused(
    'open the directory with `shared: true` in every process (one of them can be `ringspun serve`), or use another directory; if a command needs the directory to itself, close the application and run `ringspun stop --dir DIR`',
  ),
  'holder-version': refused(
    'if `Cluster.open` failed, the releases cannot run together: stop all processes, then start them. If another call failed, retry once the upgrade is complete',
  ),
  'holder-silent': refused(
    'terminate the unresponsive holder process (kill -KILL) or resume it (kill -CONT), then reopen the directory',
  ),
  'holder-failed': refused('read the log file given in the message, and fix the cause'),
  'data-dir-format': refused(
    'open the directory with the version of ringspun that last used it, or a later version',
  ),
  'data-dir-layout': refused(
    'open the directory with the settings that it was created with, or omit those settings',
  ),
  'data-dir-invalid': refused(
    "fix the problem described in the message, or use a new directory; do not delete a node's folder, because it holds data",
  ),
  'backup-invalid': refused(
    'use another backup, or the version of ringspun that created this one; nothing was restored',
  ),
  'import-invalid': refused(
    "correct the lines listed in the message, or specify the file's columns and encoding",
  ),
  'home-not-ready': refused(
    'await cluster.ready() before accepting traffic, or use a longer timeout; status().home shows the progress',
  ),
  'home-mismatch': refused(
    "connect to the home that this directory belongs to, and give each host a unique name; if a new host has taken over an emptied home, stop that host and empty the home again; to merge this directory's data into a different home, set `join: true` in the home's settings",
  ),
  'home-invalid': refused(
    'fix the problem described in the message: a home must retain everything that is written to it',
  ),
  'storage-unavailable': refused(
    'install the missing component if the message names one; otherwise check the disk (free space, permissions, open file limit, hardware) and that the data directory has not been moved or deleted',
  ),
  bundled: refused(
    "exclude ringspun from the bundle: `--packages=external` for esbuild, `externals: { ringspun: 'commonjs ringspun' }` for webpack, `external: ['ringspun']` for Rollup and Rolldown",
  ),
  'runtime-too-old': refused('use Node.js 26 or later'),
  'package-changed': refused(
    'restart the process, and set RINGSPUN_CACHE_DIR to a writable folder so that it survives the next install',
  ),
  'node-failed': refused("find the cause in the node's log, fix it, and restart the cluster"),
  'server-unreachable': refused(
    'pass a data directory that a running application or server has open (`--dir`), or the address of a running server (`--host` and `--port`; `--target` for `ringspun load`)',
  ),
  'address-in-use': refused('use another port, or port 0 to pick a free one'),
  'trace-invalid': refused(
    "correct the line given in the message, or specify the trace's columns and encoding",
  ),
  'load-failed': refused('fix the workload or the target, as described by the cause of this error'),
} as const satisfies Record<string, ErrorDefinition>

/** The stable identifier of an error. `docs/reference/errors.md` lists every code. */
export type ErrorCode = keyof typeof errorTable

/** Identical in every copy of this module, including copies in other realms. */
const brand = Symbol.for('ringspun.error')

/** The values mentioned in an error message, such as the key or the limit, by name. */
export interface ErrorDetails {
  readonly [name: string]: string | number | boolean | undefined
}

/**
 * The error type of every ringspun failure. Test `code` or `outcome` rather than the message, which may
 * change between versions.
 *
 * @example
 * try { await bucket.put('k', 'v', { w: 3 }) }
 * catch (error) { if (error instanceof RingspunError && error.code === 'unavailable') … }
 */
export class RingspunError extends Error {
  /**
   * Recognizes errors from every copy of this class. An application that loads the package with both `import`
   * and `require` has two copies.
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: a subclass must match only its own instances.
    const isOwn = Function.prototype[Symbol.hasInstance].call(this, value)
    // biome-ignore lint/complexity/noThisInStatic: as above.
    return isOwn || (this === RingspunError && Object(value)[brand] === true)
  }

  get [brand](): true {
    return true
  }

  /** Identifies the kind of failure. Codes are stable across versions. */
  readonly code: ErrorCode
  /** `'refused'` if the operation had no effect; `'indeterminate'` if it may have taken effect. */
  readonly outcome: Outcome
  /** What to do about the error, written for a person to read. */
  readonly remedy: string
  /** The values mentioned in the message, such as the key or the limit. */
  readonly details: ErrorDetails

  constructor(code: ErrorCode, reason: string, details: ErrorDetails = {}, cause?: unknown) {
    super(reason, cause === undefined ? undefined : { cause })
    this.name = 'RingspunError'
    this.code = code
    // A holder of a later release may report a code that this one does not know.
    const { outcome, remedy } =
      errorTable[code] ?? indeterminate('see the manual of the release that the holder runs')
    this.outcome = outcome
    this.remedy = remedy
    this.details = details
  }
}

/** Replaces the code's general remedy, for a throw site where it would miss the point. */
export function withRemedy(error: RingspunError, remedy: string): RingspunError {
  return Object.assign(error, { remedy })
}

/** Removes the note on the outcome of one request, which may contradict the outcome of the whole call. */
export function withoutOutcome(message: string): string {
  return message.replace(/ \((no effect|may have happened)\)|, (no effect|may have happened)(?=\))/, '')
}

/** Returns the error for a call that has already had an effect. A refusal keeps its code, but is none. */
export function afterEffect(error: unknown): unknown {
  if (!(error instanceof RingspunError) || error.outcome !== 'refused') return error
  const { code, message, details, cause, remedy, stack } = error
  const copy = new RingspunError(code, withoutOutcome(message), details, cause)
  return Object.assign(copy, { outcome: 'indeterminate', remedy, stack })
}

export function packageChanged(): RingspunError {
  return new RingspunError(
    'package-changed',
    'ringspun was replaced or removed after this process had loaded it',
  )
}

/** npm only warns about `engines`, and an older runtime would otherwise fail in the middle of a call. */
export function checkRuntime(): void {
  if (!('getOrInsertComputed' in (Map.prototype as object)))
    throw new RingspunError('runtime-too-old', 'ringspun needs a later version of this runtime')
}

/** Validates a code that was received over the network. */
export function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(errorTable, code)
}

const temporaryCodes: ReadonlySet<ErrorCode> = new Set([
  'unavailable',
  'overloaded',
  'recovering',
  'decider-changed',
  'unreadable',
  'expired',
])

/** Whether a request that failed with this error may succeed later. It includes all indeterminate errors. */
export function isTemporary(error: unknown): error is RingspunError {
  return (
    error instanceof RingspunError && (error.outcome === 'indeterminate' || temporaryCodes.has(error.code))
  )
}
