// The plots on a cluster's dashboard. `ClusterSource.sample` lists their values in the same order.

import type { Panel } from './source.js'
import type { Usage } from './usage.js'

/** A panel with `needs` is hidden until the application uses that feature. */
export const panels: readonly (Panel & { readonly needs?: keyof Usage['has'] })[] = [
  {
    title: 'Requests',
    about: 'Throughput of buckets and caches. Failed requests were refused or timed out.',
    unit: 'per second',
    lines: ['reads', 'writes', 'failed'],
  },
  {
    title: 'Get latency',
    needs: 'buckets',
    about: 'Latency percentiles of successful gets over the last 5 seconds.',
    unit: 'ms',
    scale: 'log',
    lines: ['p50', 'p99', 'p99.9'],
  },
  {
    title: 'Write latency',
    needs: 'buckets',
    about:
      'Latency percentiles of successful writes over the last 5 seconds. With dw above 0, writes wait for the disk.',
    unit: 'ms',
    scale: 'log',
    lines: ['p50', 'p99', 'p99.9'],
  },
  {
    title: 'Caches',
    needs: 'caches',
    about: 'Cache hits, and calls of the loader function.',
    unit: 'per second',
    lines: ['hits', 'loads'],
  },
  {
    title: 'Hinted handoff',
    needs: 'buckets',
    about: 'While a node is down, other nodes store its writes as hints and deliver them when it is back.',
    unit: 'count',
    isOfNodes: true,
    lines: ['pending hints', 'delivered per second'],
  },
  {
    title: 'Gets with siblings',
    needs: 'siblings',
    about: 'Concurrent writes to a key leave several values (siblings), which the next writer merges.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['2 siblings', '3 siblings', '4 or more'],
  },
  {
    title: 'Replica repair',
    needs: 'replicas',
    about: 'Outdated replicas that were repaired by a read, or by the background comparison of nodes.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['read repair', 'anti-entropy'],
  },
  {
    title: 'Background work',
    needs: 'buckets',
    about:
      'Pages read from the store for repair and partition transfers. This work is throttled while requests are slow.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['pages', 'waiting tasks'],
  },
  {
    title: 'Memory and disk',
    about: 'Objects evicted from memory to make room, and fsync calls.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['evictions', 'fsyncs'],
  },
  {
    title: 'Replication between hosts',
    needs: 'home',
    about: 'How far this host is behind the home, and the age of its oldest write that is not uploaded.',
    unit: 'ms',
    lines: ['download lag', 'upload lag'],
  },
]
