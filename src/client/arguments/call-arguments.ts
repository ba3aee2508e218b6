// Checks and copies the application's arguments. They are copied at the call, because the caller may change
// them as soon as the method returns. Bytes and signals are recognized without `instanceof`, because another
// JavaScript realm (node:vm, jest, jsdom) has its own classes.

import { Buffer } from 'node:buffer'
import { isBytes } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import type { KeyInput } from '../api/api.js'

/** Refuses bytes whose ArrayBuffer was transferred to another thread, which leaves them with length 0. */
export function checkNotTransferred(bytes: Uint8Array): void {
  if (bytes.length > 0) return
  try {
    new Uint8Array(bytes.buffer)
  } catch (error) {
    const reason = 'the ArrayBuffer of these bytes was transferred to another thread: pass a copy'
    throw new RingspunError('value-invalid', reason, {}, error)
  }
}

/** Copies a key. An invalid type is refused later, by `keyText`. */
export function copyKey(key: KeyInput): KeyInput {
  return typeof key !== 'string' && isBytes(key) ? Buffer.from(key) : key
}

export function copyKeys(keys: readonly KeyInput[]): readonly KeyInput[] {
  return Array.from(keys, copyKey)
}

/** True for an AbortSignal of any realm, or an object that behaves like one. */
export function isSignal(value: unknown): value is AbortSignal {
  if (typeof value !== 'object' || value === null) return false
  const { aborted, addEventListener, removeEventListener } = value as Partial<AbortSignal>
  return (
    typeof aborted === 'boolean' &&
    typeof addEventListener === 'function' &&
    typeof removeEventListener === 'function'
  )
}

/** True for an object like `{}` from any realm, but not for an instance of a class. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}
