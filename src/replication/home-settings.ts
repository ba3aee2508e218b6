// The type of the `home` option of `Cluster.open`: a home, and how this host uses it. `jetstream(...)` from
// ringspun/jetstream returns such an object.

import type { Millis } from '../base/units.js'
import type { Home } from './home.js'

/** The connection between a host and its home, as returned by `jetstream`. */
export interface HomeSettings {
  /** The upstream store. The cluster connects to it, and closes it when the cluster closes. */
  readonly home: Home
  /**
   * A name that no other running host has, such as the name of the machine or pod.
   * @defaultValue a random ID that is stored in the data directory
   */
  readonly host?: string | undefined
  /** The name by which log and error messages refer to the home. */
  readonly name?: string | undefined
  /**
   * Allows a data directory that belongs to a different home to join this one, which merges the buckets of
   * both. In exact buckets, the home's values win. Otherwise, opening such a directory fails with
   * `home-mismatch`.
   * @defaultValue false
   */
  readonly join?: boolean | undefined
  /**
   * Whether a new data directory may create the home if that is empty. Use `false` in production, so that a
   * new host cannot take over a home that has lost its data. `Cluster.open` then waits for another host to
   * restore the home, and otherwise fails with `unavailable`. If the home was restored only in part, the new
   * host does not become ready until another host has finished that, or has accepted the loss with `true`.
   * @defaultValue true
   */
  readonly create?: boolean | undefined
  /**
   * How long deleted keys of replicated buckets leave a tombstone, in milliseconds. It must exceed the age
   * of any backup of the home that you might restore. Most expired keys leave the home much sooner.
   * @defaultValue 604800000 (7 days)
   */
  readonly forgetAfterMs?: Millis | undefined
  /**
   * How long tombstones are retained for an offline host that has not signed off, in milliseconds. A host
   * that returns later downloads everything from the home again.
   * @defaultValue 2592000000 (30 days)
   */
  readonly hostAwayMs?: Millis | undefined
  /**
   * How long `close` waits for this host's writes to reach the home, in milliseconds. If some remain, `close`
   * logs a warning, and `status().home.owedKeys` counts them.
   * @defaultValue 5000
   */
  readonly closeTimeoutMs?: Millis | undefined
}
