// The token (instance-tokens.ts) of one memoized call, and the forms in which a result carries it. A local
// entry has the token among its slots, so a hit compares it without decoding the value. A tier need not store
// tags, so it receives the token as part of the value.
//
// Invariant: a call uses only a result that carries its token. A result whose token has been replaced is not
// written over its successor, except in a race, which costs one miss.

import { isBytes } from '../../../base/bytes.js'
import { codeAt } from '../../../base/strings.js'
import { markerSlot } from '../../../runtime/shared/invalidations.js'
import type { KeyInput } from '../../api/api.js'
import { keyText } from '../../arguments/keys.js'
import type { Entries } from '../store/entries.js'
import type { TierLink } from '../tier/tier-link.js'

export const tokenBytes = 12
/** The length of `tokenBytes` in base64url. */
const tokenLength = 16
const tokenPattern = /^[\w-]{16}$/

/** Returns the token in the value of a token's entry, or undefined if the value is anything else. */
export function parseToken(value: unknown): string | undefined {
  const text = isBytes(value) ? Buffer.from(value).toString('latin1') : value
  return typeof text === 'string' && tokenPattern.test(text) ? text : undefined
}

export class ResultToken {
  /** The token as invalidation slots that are never raised. */
  readonly slots: readonly number[]
  /** False if the tier has a result with another token, and this token is not known to be the newer one. */
  mayWriteTier = true

  /** `key` is the stored key of the token's entry. `wasStored` is true if the call has seen that entry. */
  constructor(
    readonly text: string,
    private readonly key: KeyInput,
    private readonly wasStored: boolean,
  ) {
    this.slots = [slotAt(text, 0), slotAt(text, 4), slotAt(text, 8), slotAt(text, 12)]
  }

  isAmong(slots: readonly number[]): boolean {
    const start = slots.indexOf(this.slots[0] as number)
    return start >= 0 && this.slots.every((slot, at) => slots[start + at] === slot)
  }

  /** Whether this host has deleted or replaced the token. A new token's own write may still be in flight. */
  async isSuperseded({ entries }: { readonly entries: Entries }): Promise<boolean> {
    const entry = await entries.read(this.key)
    return entry === undefined ? this.wasStored : parseToken(entry.value) !== this.text
  }

  /** Adds the token to a result for a tier. Strings and bytes keep their type, which a tier may require. */
  wrap(result: unknown): unknown {
    if (typeof result === 'string') return this.text + result
    return isBytes(result) ? Buffer.concat([Buffer.from(this.text), result]) : [this.text, result]
  }

  /** Returns the result in a tier's value, or undefined if it does not carry this token. */
  async unwrap<T>(value: unknown, tier: TierLink<T>, signal: AbortSignal): Promise<T | undefined> {
    const [token, result] = split(value)
    if (parseToken(token) === this.text) return result as T
    // Two hosts with different tokens would replace each other's result forever, so the tier's token decides.
    // If this thread is still loading the token, a second read would mislead the tier (`TierLink.read`).
    const key = keyText(this.key)
    this.mayWriteTier = tier.hasRead(key) || parseToken((await tier.find(key, signal))?.value) === this.text
    return undefined
  }
}

/** Packs four ASCII characters into a slot. */
function slotAt(text: string, start: number): number {
  let bits = 0
  for (let at = start; at < start + 4; at++) bits = (bits << 7) | codeAt(text, at)
  return markerSlot(bits)
}

function split(value: unknown): readonly unknown[] {
  if (typeof value === 'string') return [value.slice(0, tokenLength), value.slice(tokenLength)]
  if (isBytes(value)) return [value.subarray(0, tokenLength), value.subarray(tokenLength)]
  return Array.isArray(value) ? value : []
}
