// Maps the keys of a history to the namespaces, keys, tags and memoized calls of a cache. An invalidation is
// recorded under the key of its group, such as `a/tag-1` for a tag of the namespace `a`, or `*` for a `clear`
// of the whole cache.
//
// Invariant: different namespaces use the same names, so a value that leaks into another namespace reads as
// one that was never written.

import { KeySpace, tagNames } from '../../../../../dist/client/cache/store/key-space.js'
import type { Client } from '../../history.js'
import { keyName, keyPrefix } from '../workload.js'
import type { Features } from './features.js'

/** The name of the group that a `clear` invalidates. */
export const everyKey = '*'

const paths = [[], ['a'], ['a', 'b'], ['b']] as const

export interface Place {
  /** The names of the enclosing namespaces, from the outside in. */
  readonly path: readonly string[]
  readonly name: string
}

export function groupOf(path: readonly string[], name: string): string {
  return [...path, name].join('/')
}

export class KeyLayout {
  /**
   * A write-behind buffer belongs to one thread, and other threads neither read it nor remove from it. Each
   * process then works in a namespace of its own, and its keys end in `@` and its ID.
   */
  readonly isPerProcess: boolean

  constructor(
    private readonly tags: number,
    private readonly features: Features = {},
  ) {
    this.isPerProcess = features.tier?.behindMs !== undefined
  }

  /** Returns the key under which a client's calls for a key of the plan are recorded. */
  keyFor(key: string, { thread }: Client): string {
    return this.isPerProcess ? `${baseOf(key)}@${thread.name.replace('/', '.')}` : key
  }

  /** Returns the number of one of the plan's usual keys, or undefined for the key of a burst. */
  numberOf(key: string): number | undefined {
    return key.startsWith(keyPrefix) ? Number.parseInt(key.slice(keyPrefix.length), 10) : undefined
  }

  placeOf(key: string): Place {
    const [base = '', ...owner] = key.split('@')
    const number = this.features.hasNamespaces ? this.numberOf(key) : undefined
    if (number === undefined) return { path: owner, name: base }
    const path = [...owner, ...(paths[number % paths.length] ?? [])]
    return { path, name: keyName(Math.floor(number / paths.length)) }
  }

  tagOf(key: string): string | undefined {
    const base = baseOf(key)
    return this.tags === 0 ? undefined : `tag-${base.charCodeAt(base.length - 1) % this.tags}`
  }

  /** Returns the groups whose invalidation applies to the key. */
  groupsOf(key: string): string[] {
    const { path } = this.placeOf(key)
    const tag = this.tagOf(key)
    const scopes = Array.from({ length: path.length + 1 }, (_, depth) => path.slice(0, depth))
    const names = tag === undefined ? [everyKey] : [tag, everyKey]
    return scopes.flatMap((scope) => names.map((name) => groupOf(scope, name)))
  }

  isMemoized(key: string): boolean {
    return this.features.isMemoized === true && (this.numberOf(key) ?? 0) % 3 === 2
  }

  /** Returns the key as the nodes and the tier see it. That of a memoized call is not known. */
  storedKeyOf(key: string): string | undefined {
    const { path, name } = this.placeOf(key)
    return this.isMemoized(key) ? undefined : (keySpaceOf(path).storedKey(name) as string)
  }

  /** Returns the tags that the tier receives with the key's value. */
  storedTagsOf(key: string): string[] {
    const { prefixes } = keySpaceOf(this.placeOf(key).path)
    const tag = this.tagOf(key)
    return [...tagNames(prefixes, tag === undefined ? [] : [tag]), ...prefixes]
  }
}

function baseOf(key: string): string {
  return key.split('@', 1)[0] as string
}

const root = new KeySpace('', [0, 0])

function keySpaceOf(path: readonly string[]): KeySpace {
  return path.reduce((space, name) => space.namespace(name), root)
}
