// What the monitor shows, as plain data. A running cluster provides it, or a load generator; the page knows neither.
//
// Every text is shown as text: a name that a user has chosen never becomes markup.

import type { Family } from './exposition.js'

/** One plot, with a line for each name. */
export interface Panel {
  readonly title: string
  /** For a reader who does not know the words of the title. */
  readonly about: string
  readonly unit: 'per second' | 'ms' | 'count'
  /** It stands behind the requests, with the nodes. */
  readonly isOfNodes?: boolean
  readonly scale?: 'log'
  readonly lines: readonly string[]
}

/** A figure that stands out. */
export interface Tile {
  readonly label: string
  readonly value: string
  readonly about: string
  readonly isAlarming?: boolean
}

export interface Row {
  /** The number of the node that the row is about: it has the colour of that node in the picture of the copies. */
  readonly node?: number
  readonly isAlarming?: boolean
  readonly cells: readonly string[]
}

export interface Table {
  readonly title: string
  readonly about: string
  readonly columns: readonly string[]
  /** As for panels. */
  readonly isOfNodes?: boolean
  readonly rows: readonly Row[]
}

/** The state at one instant, and what has happened since the last one. */
export interface Sample {
  /** A number for each line of each panel, in order; null where there is none. */
  readonly values: readonly (number | null)[]
  readonly tiles: readonly Tile[]
  readonly tables: readonly Table[]
  /** What is unusual now. */
  readonly notices: readonly string[]
  /** What has happened since the last sample. */
  readonly events: readonly string[]
  readonly copies?: Copies
}

/** Where the copies of the keys are, and how many of them can be reached. */
export interface Copies {
  /** Of each key, by the default of the cluster. */
  readonly wanted: number
  /** Of the key that has the fewest. */
  readonly fewest: number
  /** The share of all copies that each node holds. */
  readonly nodes: readonly { readonly node: number; readonly share: number; readonly isAway: boolean }[]
}

/** Reads what users have stored. It changes nothing. */
export interface KeyBrowser {
  /** All buckets by name, then the Redis databases 1 to 15 as `@1` to `@15`. */
  buckets(): Promise<readonly string[]>
  /** Returns keys in the order of their bytes. `cursor` comes from the previous page. */
  keys(bucket: string, prefix: string, cursor?: string): Promise<KeyPage>
  /** `id` comes from a `KeyPage`. */
  value(bucket: string, id: string): Promise<StoredValue>
}

export interface KeyLabel {
  /** The key as text, or in hex if it is not UTF-8. */
  readonly text: string
  /** True when `text` is only the start of a long key. */
  readonly isCut?: boolean
  /** Tells the key apart from others whose text looks the same. A plain ASCII key has none. */
  readonly detail?: string
}

export interface KeyPage {
  readonly keys: readonly ({ readonly id: string } & KeyLabel)[]
  readonly cursor: string | undefined
  /** Set when too many keys match to sort them all: the pages show only this many of them. */
  readonly sampleSize?: number
}

export interface StoredValue {
  /** The whole key, if its label is cut. */
  readonly key?: string
  /** Several, the last written at the end, after concurrent writes. None: the key does not exist. */
  readonly siblings: readonly { readonly text: string; readonly isCut: boolean }[]
  /** In milliseconds since 1970. 0: never. */
  readonly expiresAt: number
}

export interface MonitorSource {
  readonly title: string
  readonly panels: readonly Panel[]
  /** Called once a second. */
  sample(): Sample
  metrics(): readonly Family[]
  /** Undefined: this source shows no keys. */
  readonly keys?: KeyBrowser | undefined
}
