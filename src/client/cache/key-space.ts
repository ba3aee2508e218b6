// The keys of a cache or of one of its namespaces, as its bucket stores them.
//
// Invariant: different keys stay different. Keys of a namespace begin with NUL and its name; another key that begins with NUL gets a
// second NUL in front. Keys that begin with NUL and 1 are the cache's own (entries.ts).

import { hashKey } from '../../core/ring/hash.js'
import type { LeaseKey } from '../../runtime/threads/leases.js'
import type { KeyInput } from '../api.js'
import type { Secret } from '../bucket/results.js'
import { keyText } from '../keys.js'

export interface StoredKey {
  /** For the bucket. */
  readonly key: KeyInput
  /** The same, one byte a character. */
  readonly text: string
  readonly leaseKey: LeaseKey
}

export class KeySpace {
  /** ASCII. */
  readonly prefix: string
  /** The prefixes of this namespace and of those around it. */
  readonly prefixes: readonly string[]
  private readonly cache: string
  private readonly secret: Secret

  constructor(cache: string, secret: Secret, prefixes: readonly string[] = []) {
    this.cache = cache
    this.secret = secret
    this.prefixes = prefixes
    this.prefix = prefixes.at(-1) ?? ''
  }

  /** Of the namespace and of those around it, for people: 'a/b'. */
  get names(): string {
    return this.prefix.slice(1, -1).replaceAll('\0\0', '/')
  }

  namespace(name: string): KeySpace {
    return new KeySpace(this.cache, this.secret, [...this.prefixes, `${this.prefix}\0${name}\0`])
  }

  /** The key for the bucket. It shares no memory with the caller. */
  storedKey(key: KeyInput): KeyInput {
    return typeof key === 'string' && this.prefix === '' && key.charCodeAt(0) !== 0 ? key : this.prefixed(key)
  }

  private prefixed(key: KeyInput): KeyInput {
    const { prefix } = this
    if (typeof key === 'string') {
      return prefix + (key.charCodeAt(0) === 0 ? `\0${key}` : key)
    }
    const text = keyText(key)
    return Buffer.from(prefix + (text.charCodeAt(0) === 0 ? `\0${text}` : text), 'latin1')
  }

  identify(key: KeyInput): StoredKey {
    const text = keyText(key)
    const whole = `${this.cache}\0${text}`
    const [first, second] = this.secret
    return {
      key,
      text,
      leaseKey: { low: hashKey([first, second], whole), high: hashKey([second, first], whole) },
    }
  }
}

/** A key as loaders see it. */
export function shownKey(key: KeyInput): string {
  return typeof key === 'string' ? key : Buffer.from(key).toString('latin1')
}

// Names of tags for the whole cache. A tag of a namespace has the namespace's prefix in front.
//
// Invariant: an entry has each of its tags under the names of all namespaces that it is in, and of the cache. So an invalidation reaches
// the namespaces within, and no others.

const separator = '\x01'

export function tagName(prefix: string, tag: string): string {
  return prefix === '' ? tag : prefix + separator + tag
}

/** `prefixes`: of all namespaces that the entry is in. */
export function tagNames(prefixes: readonly string[], tags: readonly string[]): string[] {
  return tags.flatMap((tag) => [tag, ...prefixes.map((prefix) => tagName(prefix, tag))])
}

/** True for the prefix itself: it stands for all entries of the namespace. */
export function isPrefix(name: string): boolean {
  return name.startsWith('\0') && !name.includes(separator)
}
