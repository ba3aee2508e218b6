// The operation that replaces whatever a key holds with a complete counter, map or set, in a single write.
// The client sends the items, and the coordinator attributes all of them to its own event.
//
// Invariant: the origin of the new value is that event, so it is later than every version that the
// coordinator knows. Replicas therefore discard the old value instead of merging it with the new one.

import type { Millis } from '../../base/units.js'
import { type Action, type Operation, operation } from './operation.js'
import {
  compareItems,
  type DataType,
  dataTypes,
  decodeTyped,
  encodeTyped,
  type Item,
  noOrigin,
  type Seen,
} from './typed-value.js'

const actions: Readonly<Record<DataType, Action>> = {
  [dataTypes.counter]: 'replace-with-counter',
  [dataTypes.map]: 'replace-with-map',
  [dataTypes.set]: 'replace-with-set',
}

const types = new Map(Object.values(dataTypes).map((type) => [actions[type], type]))

/** The data type that a replacement creates, or undefined for any other action. */
export function replacementType(action: Action): DataType | undefined {
  return types.get(action)
}

/** The placeholder event for the items of a replacement. */
export const noEvent: Seen = { node: 0, stamp: 0 }

/** Builds a replacement operation. `items` may be in any order, but must be distinct. */
export function replacement(type: DataType, items: readonly Item[]): Operation {
  const head = { origin: noOrigin, isExact: false, expires: 0, expirySet: 0, seen: [] }
  return operation(actions[type], [encodeTyped({ ...head, items: items.toSorted(compareItems) })])
}

/** The encoded value that a replacement leaves in its key. */
export function replacedValue(
  { parts }: Operation,
  { node, stamp, expires, isExact }: Seen & { readonly expires: Millis; readonly isExact: boolean },
): Uint8Array {
  return encodeTyped({
    // Two coordinators can issue the same timestamp, so the node breaks the tie.
    origin: { stamp, actor: node, counter: 0 },
    isExact,
    expires,
    expirySet: expires === 0 ? 0 : stamp,
    seen: [{ node, stamp }],
    items: decodeTyped(parts[0] as Uint8Array).items.map((item) => ({ ...item, node, stamp })),
  })
}
