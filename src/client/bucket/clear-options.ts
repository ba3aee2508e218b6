// The internal option through which an adapter takes part in a clear (adapters/running-clear.ts).

import type { PrefixOptions } from '../api/api.js'

export type RemoveKey = (key: Uint8Array) => Promise<unknown>

/** The symbol is registered, because an adapter and the library may load separate copies of this module. */
export const onKeyByKey: unique symbol = Symbol.for('ringspun.onKeyByKey')

export interface ClearOptions extends PrefixOptions {
  /** An adapter's hook, called if the clear is not atomic. It returns the function that deletes each key. */
  readonly [onKeyByKey]?: (remove: RemoveKey) => RemoveKey
}
