// Maps the keys of a cache, or of one of its namespaces, to the keys that its bucket stores.
//
// Invariant: distinct keys stay distinct. The keys of a namespace start with NUL and its name, and an
// application key that starts with NUL is escaped with a second NUL. Keys that start with the bytes 0 and 1
// are internal to the cache (persisted-invalidations.ts).

import { codeAt } from '../../../base/strings.js'
import { type HashSeed, hashWords } from '../../../core/ring/hash.js'
import { KeyWords } from '../../../core/ring/key-words.js'
import type { LeaseKey } from '../../../runtime/threads/leases.js'
import type { KeyInput } from '../../api/api.js'
import { keyText } from '../../arguments/keys.js'
import type { Secret } from '../../bucket/context-token.js'

export interface StoredKey {
  /** The key in the bucket. */
  readonly key: KeyInput
  /** The same key as a string, with one character per byte. */
  readonly text: string
  readonly leaseKey: LeaseKey
}

export class KeySpace {
  /** The key prefix of this namespace, in ASCII. It is empty for the cache itself. */
  readonly prefix: string
  private readonly words: KeyWords
  private readonly reversedSecret: HashSeed

  constructor(
    private readonly cache: string,
    private readonly secret: Secret,
    /** The prefixes of the enclosing namespaces and of this one. */
    readonly prefixes: readonly string[] = [],
  ) {
    this.prefix = prefixes.at(-1) ?? ''
    this.words = new KeyWords(`${cache}\0`)
    this.reversedSecret = [secret[1], secret[0]]
  }

  /** The path of the namespace for display, such as 'a/b'. */
  get names(): string {
    return this.prefix.slice(1, -1).replaceAll('\0\0', '/')
  }

  namespace(name: string): KeySpace {
    return new KeySpace(this.cache, this.secret, [...this.prefixes, `${this.prefix}\0${name}\0`])
  }

  /** Returns the key in the bucket. It shares no memory with the argument. */
  storedKey(key: KeyInput): KeyInput {
    return typeof key === 'string' && this.prefix === '' && codeAt(key, 0) !== 0 ? key : this.prefixed(key)
  }

  private prefixed(key: KeyInput): KeyInput {
    const { prefix } = this
    if (typeof key === 'string') {
      return prefix + (codeAt(key, 0) === 0 ? `\0${key}` : key)
    }
    const text = keyText(key)
    return Buffer.from(prefix + (codeAt(text, 0) === 0 ? `\0${text}` : text), 'latin1')
  }

  /** The inverse of `storedKey`. It names the namespace of a nested key, and ignores an internal key. */
  parse(stored: Uint8Array): { readonly key: Uint8Array } | { readonly namespace: string } | undefined {
    const rest = stored.subarray(this.prefix.length)
    if (rest[0] !== 0) return { key: rest }
    if (rest[1] === 0) return { key: rest.subarray(1) }
    if (rest[1] === 1) return undefined
    return { namespace: Buffer.from(rest).toString('latin1', 1, rest.indexOf(0, 1)) }
  }

  /** Loads with different tokens (result-token.ts) have different leases, so neither waits for the other. */
  identify(key: KeyInput, token = ''): StoredKey {
    const text = keyText(key)
    const { words, secret, reversedSecret } = this
    words.pack(text + token)
    return { key, text, leaseKey: { low: hashWords(secret, words), high: hashWords(reversedSecret, words) } }
  }
}

/** Returns a key in the form that loaders receive. */
export function loaderKeyOf(key: KeyInput): string {
  return typeof key === 'string' ? key : Buffer.from(key).toString('latin1')
}

// Cache-wide tag names. A namespace's tags are qualified with its prefix.
//
// Invariant: an entry carries each of its tags once for the cache and once for every namespace that contains
// it. An invalidation therefore reaches nested namespaces, and no others.

const separator = '\x01'

/** Marks a memoized result whose arguments were plain data (internal-tags.ts). It is never invalidated. */
export const plainTag = '@ringspun:plain'

export function tagName(prefix: string, tag: string): string {
  return prefix === '' ? tag : prefix + separator + tag
}

/** Returns all qualified names of the tags. `prefixes` are those of the namespaces that contain the entry. */
export function tagNames(prefixes: readonly string[], tags: readonly string[]): string[] {
  return tags.flatMap((tag) => [tag, ...prefixes.map((prefix) => tagName(prefix, tag))])
}

/** Returns true if the name is a bare prefix, which stands for all entries of its namespace. */
export function isPrefix(name: string): boolean {
  return name.startsWith('\0') && !name.includes(separator)
}
