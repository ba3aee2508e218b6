// Guards against a BullMQ class that was not bound to ringspun by mistake. Such a class uses BullMQ's default
// backend, which connects to Redis on the default port unless its `connection` option names a server.

import { createRequire } from 'node:module'
import type * as Bullmq from 'bullmq'
import { RingspunError } from '../base/errors.js'
import { attempt } from '../base/system/attempt.js'

const remedy =
  'Take the class from withBackend(await bullmq(cluster)), or call ' +
  'setDefaultBackendFactory(await bullmq(cluster)) before you create it'

/** Returns connection options that throw as soon as a Redis client reads them. */
export function connectionThatRefusesRedis(): object {
  return Object.freeze({
    get host(): never {
      const reason = `this BullMQ class uses Redis, not ringspun. ${remedy}`
      throw new RingspunError('option-invalid', reason, { option: 'connection' })
    },
    // Loggers and dependency injection containers serialize options, which must not read `host`.
    toJSON: () => ({}),
  })
}

/** Marks the factories that need no warning. It is shared by the ESM and CommonJS builds of this module. */
const guarded = Symbol.for('ringspun.bullmq.guarded')

export function markAsGuarded<F extends object>(factory: F): F {
  return Object.assign(factory, { [guarded]: true })
}

function namesNoServer(given: unknown): boolean {
  if (given === undefined || given === null) return true
  return Object.getPrototypeOf(given) === Object.prototype && Object.keys(given).length === 0
}

/**
 * Makes BullMQ's default backend emit a warning when it is given `connection: {}`. It does not throw, because
 * a program may use a Redis on the default port on purpose.
 */
export function warnOfDefaultRedis(): void {
  // The adapter needs only BullMQ's types, so it works even if it cannot find BullMQ, as in some bundles.
  const library = attempt<typeof Bullmq>(() => createRequire(import.meta.url)('bullmq'))
  if (library === undefined) return
  const original = library.getDefaultBackendFactory()
  if (guarded in original) return
  const warning: Bullmq.BackendFactory = (name, options, ...rest) => {
    if (namesNoServer(options.connection)) {
      const subject = name === '' ? 'a BullMQ flow producer' : `the BullMQ queue ${JSON.stringify(name)}`
      process.emitWarning(`${subject} connects to Redis on its default port, not to ringspun`, {
        code: 'RINGSPUN_DEFAULT_REDIS',
        detail: `${remedy}. To use Redis, set its host or port in the connection option.`,
      })
    }
    return original(name, options, ...rest)
  }
  library.setDefaultBackendFactory(markAsGuarded(warning))
}
