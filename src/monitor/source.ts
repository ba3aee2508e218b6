// The monitor's data model, as plain data. Either a running cluster or a load generator provides it, and the
// dashboard depends on neither.
//
// Every string is displayed as text, so a name chosen by a user never becomes markup.

import type { Family } from './exposition.js'

/** One plot, with a line for each name in `lines`. */
export interface Panel {
  readonly title: string
  /** An explanation for readers who do not know the terms in the title. */
  readonly about: string
  readonly unit: 'per second' | 'ms' | 'count'
  /** True if the panel belongs in the section on nodes, below the section on requests. */
  readonly isOfNodes?: boolean
  readonly scale?: 'log'
  readonly lines: readonly string[]
}

/** A headline number. */
export interface Tile {
  readonly label: string
  readonly value: string
  readonly about: string
  readonly isAlarming?: boolean
}

export interface TableRow {
  /** The node that the row describes. The row is marked with that node's colour from the replica chart. */
  readonly node?: number
  readonly isAlarming?: boolean
  readonly cells: readonly string[]
}

export interface Table {
  readonly title: string
  readonly about: string
  readonly columns: readonly string[]
  /** True if the table belongs in the section on nodes, below the section on requests. */
  readonly isOfNodes?: boolean
  readonly rows: readonly TableRow[]
}

/** The current state, and what has happened since the previous sample. */
export interface Sample {
  /** One value for each line of each panel, in order, or null where there is no data. */
  readonly values: readonly (number | null)[]
  /** The titles of the panels that do not apply at the moment. */
  readonly hiddenPanels?: readonly string[]
  readonly tiles: readonly Tile[]
  readonly tables: readonly Table[]
  /** Descriptions of current abnormal conditions. */
  readonly notices: readonly string[]
  /** What has happened since the last sample. */
  readonly events: readonly string[]
  readonly copies?: ReplicaChart
}

/** The distribution of replicas, and how many of them are reachable. */
export interface ReplicaChart {
  readonly about: string
  /** The smallest n of any bucket, or 1 if there are only caches. */
  readonly wanted: number
  /** True if some buckets have more replicas than `wanted`. */
  readonly isMixed: boolean
  /** How many of those replicas are reachable for the worst-affected key. */
  readonly fewest: number
  /** Each node's share of all replicas. */
  readonly nodes: readonly { readonly node: number; readonly share: number; readonly isAway: boolean }[]
}

/** Read-only access to the stored data. */
export interface KeyBrowser {
  /** Returns all buckets sorted by name, followed by the Redis databases 1 to 15 as `@1` to `@15`. */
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
  /** The whole key, if its label is truncated. */
  readonly key?: string
  /** The key's values, with the latest last: several after concurrent writes, none if the key is missing. */
  readonly siblings: readonly {
    readonly text: string
    readonly isCut: boolean
    /** Distinguishes values with the same text, such as the number 1 and the string '1'. */
    readonly type: string
  }[]
  /** The expiry time in milliseconds since 1970, or 0 for never. */
  readonly expiresAt: number
}

export interface MonitorSource {
  readonly title: string
  readonly panels: readonly Panel[]
  /** Called once a second. */
  sample(): Sample
  metrics(): readonly Family[]
  /** Undefined if this source does not show keys. */
  readonly keys?: KeyBrowser | undefined
}
