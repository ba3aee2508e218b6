// The `ringspun/monitor` entry point: the dashboard and metrics of a cluster, for the application that opened
// it.

import { RingspunError } from '../base/errors.js'
import type { AttachedCluster, Cluster } from '../client/api/api.js'
import { describe } from '../client/arguments/keys.js'
import {
  checkFlag,
  checkOptions,
  integer,
  onUse,
  type Shape,
  satisfying,
} from '../client/arguments/option-checks.js'
import { writeError } from '../client/cluster/standard-error.js'
import { Passwords } from '../server/passwords.js'
import { TlsIdentity } from '../server/tls-identity.js'
import { familiesOf } from './cluster-metrics.js'
import { ClusterSource } from './cluster-source.js'
import { exposition } from './exposition.js'
import { type Monitor, monitorPortDefault, startMonitor } from './http-server.js'
import { ClusterReader } from './reading.js'

export type { Monitor }

/** Options for `monitorCluster`. */
export interface PageOptions {
  /**
   * The port to listen on, or 0 to pick a free one.
   * @defaultValue 9464
   */
  readonly port?: number
  /**
   * The address to listen on.
   * @defaultValue '127.0.0.1'
   */
  readonly host?: string
  /** Additional host names that browsers and Prometheus use to reach that address. */
  readonly names?: readonly string[]
  /**
   * The heading of the dashboard.
   * @defaultValue 'ringspun'
   */
  readonly title?: string
  /** A password that browsers and Prometheus must send, with any user name. By default, none is required. */
  readonly password?: string
  /**
   * Shows the keys and values of all buckets in the dashboard. Requires `password`.
   * @defaultValue false
   */
  readonly keys?: boolean
  /** Enables HTTPS. */
  readonly tls?: PageTls
}

/** A certificate and private key in PEM. With `ca`, each client needs a certificate signed by that CA. */
export interface PageTls {
  readonly cert: string
  readonly key: string
  readonly ca?: string
}

const shape: Shape<PageOptions> = {
  port: integer(0, 65_535),
  host: checkHost,
  names: satisfying(
    'an array of strings',
    (names) => Array.isArray(names) && names.every((name) => typeof name === 'string'),
  ),
  title: onUse,
  password: checkPassword,
  keys: checkFlag,
  tls: onUse,
}

/**
 * Serves a live dashboard at `/` and Prometheus metrics at `/metrics`. The server does not keep the process
 * alive.
 * @example
 * const monitor = await monitorCluster(cluster, { port: 9464 })
 */
export async function monitorCluster(
  cluster: Cluster | AttachedCluster,
  options: PageOptions = {},
): Promise<Monitor> {
  checkOptions(options, shape, 'monitorCluster')
  checkCluster(cluster)
  const {
    port = monitorPortDefault,
    host = '127.0.0.1',
    names = [],
    title = 'ringspun',
    password,
    keys = false,
    tls,
  } = options
  return startMonitor({
    source: new ClusterSource(String(title), cluster, undefined, keys),
    host,
    port,
    names,
    passwords: password === undefined ? undefined : new Passwords([password]),
    tls: tls === undefined ? undefined : identityOf(tls),
    log: (level, text) => {
      if (level !== 'info') writeError(`ringspun ${level}: ${text}`)
    },
  })
}

const readers = new WeakMap<AttachedCluster, ClusterReader>()

/** Returns the metrics in the Prometheus text format 0.0.4, so that you can serve them yourself. */
export function metricsOf(cluster: Cluster | AttachedCluster): string {
  checkCluster(cluster)
  const reader = readers.getOrInsertComputed(cluster, () => new ClusterReader(cluster))
  return exposition(familiesOf(reader.read()))
}

/** Rejects an empty host, which usually means a missing setting. Node.js would listen on all addresses. */
function checkHost(option: string, host: unknown): void {
  if (typeof host === 'string' && host !== '') return
  const reason = `host must be an address or a name, got ${host === '' ? 'an empty string' : describe(host)}`
  throw new RingspunError('option-invalid', reason, { option })
}

/** Unlike other option errors, this one does not show the value. */
function checkPassword(option: string, password: unknown): void {
  if (typeof password === 'string' && password !== '') return
  throw new RingspunError('option-invalid', 'password must be a non-empty string', { option })
}

function identityOf(tls: PageTls): TlsIdentity {
  checkOptions(tls, { cert: onUse, key: onUse, ca: onUse }, 'tls')
  const pem = (name: keyof PageTls) => ({ name: `tls.${name}`, text: String(tls[name]) })
  return new TlsIdentity({
    cert: pem('cert'),
    key: pem('key'),
    ca: tls.ca === undefined ? undefined : pem('ca'),
  })
}

function checkCluster(cluster: unknown): void {
  if (typeof cluster === 'object' && cluster !== null && 'counters' in cluster) return
  const reason = 'cluster must be the result of Cluster.open or Cluster.attach'
  throw new RingspunError('option-invalid', reason, { option: 'cluster' })
}
