// The public types of a cluster that several processes share.

import type { Millis } from '../base/units.js'
import type { AnyCluster, Cluster, ClusterOptions } from '../client/api/api.js'

/** Options for `Cluster.open` when several processes on one machine share the cluster. */
export interface SharedClusterOptions extends ClusterOptions {
  /** The path of the data directory, which must be the same in all processes. */
  readonly dir: string
  /**
   * If true, the nodes run in a background holder process, which is shared by all processes that open this
   * directory with `shared`. If false, the cluster runs in this process alone. An object enables sharing with
   * these settings:
   *
   * `lingerMs` is how long the holder keeps running, at least, after this process has left, in milliseconds,
   * up to one day (default 60,000). `memory: 'socket'` makes this process use messages instead of shared
   * memory. `http` is the port of the dashboard and metrics on 127.0.0.1; with 0, the holder picks a free
   * port, which the log and `status` report.
   */
  readonly shared:
    | boolean
    | {
        readonly lingerMs?: Millis | undefined
        readonly memory?: 'socket' | undefined
        readonly http?: number | undefined
      }
}

type Sharing = SharedClusterOptions['shared']

/**
 * The options of `Cluster.open`, where `Shared` is the type of the `shared` option. This is not expressed as
 * overloads, because the compiler would then blame `shared` for any invalid option.
 */
export type OpenOptions<Shared> = ClusterOptions & { readonly shared?: Shared | Sharing } & ([
    Shared,
  ] extends [false | undefined]
    ? unknown
    : { readonly dir: string })

/** The result of `Cluster.open`, where `Shared` is the type of the `shared` option. */
export type OpenedCluster<Shared> = [Shared] extends [false | undefined] ? Cluster : AnyCluster
