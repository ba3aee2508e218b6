// What all parts of a carrier share. A part that needs other parts names them in its own type, so the arrows run one way.
//
//     nodes --follow--> owed --> sending --> exchange --put--> home --watch--> contact --> hearing --> exchange --merge--> nodes
//              walks ---^                      known            ^--- forgetting <--------------'
//
// `contact` opens and holds `sending`. `progress` reads the others, and keeps the record on disk.

import type { Millis } from '../base/units.js'
import type { Dot } from '../core/versions/object.js'
import type { Home, LocalCopies } from './home.js'
import type { Hosts } from './hosts.js'
import type { KnownEntries } from './known-entries.js'
import type { CarrierClock, OwedKeys, Pauses } from './owed-keys.js'
import type { HostRecord } from './record.js'

export interface CarrierOptions {
  readonly home: Home
  readonly local: LocalCopies
  /** The name of this host: 1 to 32 characters of A-Z a-z 0-9 _ -. */
  readonly host: string
  /** What `keep` was given last. Undefined: this data directory has never had a home. */
  readonly record: HostRecord | undefined
  /** Puts the record on disk, in place of the last one. Throws, or rejects, when the disk fails. At most once a second, but for rare changes. */
  readonly keep: (record: HostRecord) => void | Promise<void>
  readonly clock: CarrierClock
  /** From 0 to 1. The secret that signs contexts comes from it, so it must be hard to guess. */
  readonly random: () => number
  readonly log: (level: 'info' | 'warn' | 'error', text: string) => void
  /** The longest time between the making of a write and the moment when the carrier hears of it. */
  readonly travelMsMax: Millis
  readonly forgetAfterMs: Millis
  readonly hostAwayMs: Millis
  readonly join: boolean
}

export interface CarrierParts extends CarrierOptions {
  /** Names this run of the carrier. */
  readonly life: string
  /** New events of this host. */
  readonly nextDot: () => Dot
  /** Notes an error for the log and the status. */
  readonly failed: (error: unknown) => void
  readonly pauses: Pauses
  readonly known: KnownEntries
  readonly owed: OwedKeys
  readonly hosts: Hosts
}
