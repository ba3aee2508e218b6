// Compares the limits and defaults that the manual states with the values in the code. The API reference is
// generated, but the figures in its doc comments are typed by hand, so they are checked too.

import { expect, test } from 'vitest'
import { queuesMax } from '../../dist/adapters/bullmq-status.js'
import { prefixDepthMax } from '../../dist/adapters/cache-store.js'
import { replicasDefault } from '../../dist/adapters/jetstream-home/stream.js'
import { entriesMax } from '../../dist/adapters/redis-tier/invalidation-log.js'
import { verifyEveryMs } from '../../dist/adapters/redis-tier/watcher.js'
import { tierTimeoutMsDefault } from '../../dist/adapters/redis-tier/with-timeout.js'
import { tombstoneWhenFullMs } from '../../dist/adapters/redis-tier/writes.js'
import { patternBytesMax } from '../../dist/base/glob.js'
import { unusedMsMax } from '../../dist/base/installation/private-copy.js'
import { limits } from '../../dist/base/limits.js'
import {
  memoryDefault,
  nodesDefault,
  nodeOverheadBytes as overhead,
} from '../../dist/client/arguments/default-sizes.js'
import { timeoutMsDefault as timeout } from '../../dist/client/arguments/option-checks.js'
import { checkClusterOptions } from '../../dist/client/arguments/options.js'
import { fewKeysMax, narrowListingsMin } from '../../dist/client/bucket/list-demand.js'
import { limitDefault as rangeLimit } from '../../dist/client/bucket/range-query.js'
import { limitDefault as scanLimit } from '../../dist/client/bucket/scan.js'
import { tierSilenceMsMax } from '../../dist/client/cache/changes/tier-waits.js'
import { storeWaitMsMax } from '../../dist/client/cache/loading/batch-stores.js'
import { tierGetMsMax } from '../../dist/client/cache/loading/tier-get.js'
import { closeGraceMs } from '../../dist/client/cache/thread/calls.js'
import { CacheSettings } from '../../dist/client/cache/thread/settings.js'
import {
  closeTimeoutMsDefault,
  forgetAfterMsDefault,
  hostAwayMsDefault,
} from '../../dist/client/home/settings.js'
import { ttlDefault as lockTtl } from '../../dist/client/lock/lease.js'
import { comparisonMsDefault } from '../../dist/client/operator/compare.js'
import { namesMax } from '../../dist/client/values/pack.js'
import { outageMsMax } from '../../dist/lab/load/outages.js'
import { throwawayKeysMax, throwawayValueBytesMax } from '../../dist/lab/load/throwaway-keys.js'
import { warmUpSecondsMax } from '../../dist/lab/load/warm-up.js'
import { monitorPortDefault } from '../../dist/monitor/http-server.js'
import { partitionsDefault } from '../../dist/owner/cluster/open-cluster.js'
import { memberOf } from '../../dist/owner/operator/membership.js'
import { lingerMsDefault as linger } from '../../dist/processes/open.js'
import { provenMs, settledMs } from '../../dist/processes/succession.js'
import { postponeMsMax, yieldMsMax } from '../../dist/replication/purge-pace.js'
import { catchUpMsMax } from '../../dist/replication/readiness.js'
import {
  deletingSlicesMax,
  reapsPerSlice,
  sliceRows,
  slicesMin,
  warmingCpuShareMax,
} from '../../dist/runtime/background/admission.js'
import { smallStore, warmingDelayMs } from '../../dist/runtime/background/warming.js'
import { namespaceSlots, tagSlots, wholeSlots } from '../../dist/runtime/shared/invalidations.js'
import { recoveryMs } from '../../dist/runtime/threads/node-reports.js'
import { replyBytesMax } from '../../dist/server/commands/batch.js'
import { connectionLimits } from '../../dist/server/connection-limits.js'
import { connectionsDefault } from '../../dist/server/redis-server.js'
import {
  argumentsMaxDefault,
  preAuthArgumentsMax,
  preAuthBulkBytesMax,
  requestBytesMaxDefault,
} from '../../dist/server/resp/parser.js'
import { entryUnitsMin } from '../../dist/storage/buffer/pools.js'
import { manualBytesMax } from '../../dist/storage/rocksdb/table-compactor.js'
import { completeReference } from './api-page.js'
import { textOf } from './pages.js'

const sizes = { KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 }
const units: Readonly<Record<string, number>> = { ...sizes, seconds: 1_000, hours: 3_600_000 }
const figure = `(\\d+(?:[,.]\\d+)*(?: (?:${Object.keys(units).join('|')}))?)`

function amountOf(text: string): number {
  const [digits = '', unit = ''] = text.split(' ')
  return Number(digits.replaceAll(',', '')) * (units[unit] ?? 1)
}

const memory = memoryDefault(3, undefined, 64 * sizes.GiB)
const cluster = checkClusterOptions({ dir: 'data', nodes: 3, memory })
const { n, r, w, dw, ttl, clockEntries } = cluster.defaults
const noOptionsGiven = { entryOf: () => 0, get: () => undefined }
const cache = new CacheSettings({ options: noOptionsGiven } as never, 'cache', {})

test('every default in the API reference, other than 0, is the value in the code', () => {
  const stated: Record<string, number> = {}
  for (const section of completeReference().split('\n### ')) {
    for (const [, name, text] of section.matchAll(new RegExp(`^- \`(\\w+).* Default: ${figure}`, 'gm')))
      if (text !== '0') stated[`${section.split('\n', 1)[0]}.${name}`] = amountOf(text as string)
  }
  expect(stated).toEqual({
    'BucketProperties.n': n,
    'BucketProperties.r': r,
    'BucketProperties.w': w,
    'BucketProperties.dw': dw,
    'BucketProperties.clockEntries': clockEntries,
    'CacheOptions.jitter': cache.jitter,
    'CacheOptions.timeout': cache.timeout,
    'CacheOptions.retryAfter': cache.retryAfter,
    'ClusterOptions.nodes': cluster.nodes,
    'ClusterOptions.partitions': partitionsDefault,
    'ClusterOptions.memory': memory,
    'ClusterOptions.valueBytesMax': cluster.valueBytesMax,
    'ClusterOptions.decodedBytesMax': cluster.decodedBytesMax,
    'ClusterOptions.reapAfterMs': cluster.reapAfterMs,
    'ClusterOptions.cleanupMs': cluster.cleanupMs,
    'ClusterOptions.gossipEveryMs': cluster.gossipEveryMs,
    'ClusterOptions.timeout': cluster.timeout,
    'DataWaitOptions.timeout': timeout,
    'HomeSettings.forgetAfterMs': forgetAfterMsDefault,
    'HomeSettings.closeTimeoutMs': closeTimeoutMsDefault,
    'HomeSettings.hostAwayMs': hostAwayMsDefault,
    'JetstreamOptions.replicas': replicasDefault,
    'JoinOptions.weight': memberOf({}).weight,
    'Lifetime.ttl': cache.ttl,
    'LockOptions.ttl': lockTtl,
    'LockOptions.timeout': timeout,
    'PageOptions.port': monitorPortDefault,
    'RangeOptions.limit': rangeLimit,
    'RedisTierOptions.timeout': tierTimeoutMsDefault,
    'RequestOptions.timeout': timeout,
    'ScanOptions.limit': scanLimit,
    'UndiciStoreOptions.bodyBytesMax': limits.httpBodyBytesMaxDefault,
    'UpdateOptions.tries': limits.updateTriesDefault,
  })
})

/** Phrases by page. Each # stands for a figure, which must equal the corresponding value. */
const statements: Record<string, readonly (readonly [phrase: string, ...values: number[]])[]> = {
  'docs/guides/adapters.md': [['more than # levels deep', prefixDepthMax]],
  'README.md': [
    ['exits # after its last client', linger],
    ['Keys can be up to #, values up to #', limits.keyBytesMax, cluster.valueBytesMax],
    ['(configurable to #), and a cluster can have # nodes', limits.valueBytesMaxCeiling, limits.nodesMax],
    ['each node holds up to #', memory],
  ],
  'docs/guides/load.md': [
    ['an outage has lasted #', outageMsMax],
    ['at most # keys, with values of up to #', throwawayKeysMax, throwawayValueBytesMax],
    ['or until # have passed', 1000 * warmUpSecondsMax],
  ],
  'docs/operations/upgrading.md': [
    ['replaced # after the last process', settledMs],
    ['process has run for #', provenMs],
    ['unused for #', unusedMsMax],
  ],
  'docs/internals/hot-path.md': [['in shared memory until #', recoveryMs]],
  'docs/internals/threads.md': [
    ['share # slices', slicesMin],
    ['for a home | # | #', sliceRows.read, slicesMin * sliceRows.read],
    ['replica counts | # | #', sliceRows.write, slicesMin * sliceRows.write],
    ['dropping a bucket | # | #', sliceRows.delete, slicesMin * sliceRows.delete],
    ['more than # slices', deletingSlicesMax],
    ['takes on # objects', slicesMin * reapsPerSlice],
    ['uses more than #% of its cores', 100 * warmingCpuShareMax],
  ],
  'docs/reference/footprint.md': [
    ['begins # after the start', warmingDelayMs],
    ['at most # objects loads its first #', smallStore.objects, smallStore.bytes],
    ['uses more than #% of its cores', 100 * warmingCpuShareMax],
  ],
  'docs/internals/reaping.md': [['# is only flushed', manualBytesMax]],
  'docs/concepts.md': [
    ['of each key | #', n],
    ['to a read | #', r],
    ['store a write | #', w],
    ['otherwise # |', dw],
  ],
  'docs/guides/buckets.md': [
    ['up to # keys', limits.batchKeysMax],
    ['up to # entries', limits.batchKeysMax],
    ['at most # keys, or at most # keys', fewKeysMax, limits.narrowKeysMax],
    ['their limit: # lists, with #', limits.automaticListsMax, limits.automaticListBytesMax],
    ['has made # narrow listings', narrowListingsMin],
  ],
  'docs/internals/listings.md': [
    ['exceed # keys or #', limits.narrowKeysMax, limits.walkBytesMax],
    ['up to # automatic lists', limits.automaticListsMax],
    ['they may take #', limits.automaticListBytesMax],
  ],
  'docs/guides/cache.md': [
    ['hashed to # slots', tagSlots],
    ['| `ttl` | #', cache.ttl],
    ['| `jitter` | #', cache.jitter],
    ['| `timeout` | #', cache.timeout],
    ['| `retryAfter` | #', cache.retryAfter],
    ['waits up to # ms for the value', storeWaitMsMax],
    ['returns within # ms', closeGraceMs],
  ],
  'docs/guides/hosts.md': [
    ['stream of the last #', entriesMax],
    ['takes over # ms', tierGetMsMax],
    ['which happens after # seconds', tierSilenceMsMax / 1_000],
    ['as fresh for longer than # seconds', verifyEveryMs / 1_000],
    ['which is # seconds by default', (verifyEveryMs + 2 * tierTimeoutMsDefault) / 1_000],
    ['beyond `maxmemory` for # seconds', tombstoneWhenFullMs / 1_000],
    ['waits at most # seconds', catchUpMsMax / 1_000],
  ],
  'docs/internals/homes.md': [
    ['An entry waits for up to # seconds', postponeMsMax / 1_000],
    ['waited for # minutes', yieldMsMax / 60_000],
    ['a ring of # segments', limits.invalidationSegmentsMax],
    ['of # bytes each', limits.invalidationSegmentBytes],
  ],
  'docs/guides/jobs.md': [['up to # queues', queuesMax]],
  'docs/guides/ranges.md': [
    ['# by default and at most #, or # with', rangeLimit, limits.walkRowsMax, limits.listedKeysMax],
    ['the first # bytes', limits.indexedTextBytesMax],
    ['in shared memory, up to #', limits.listCacheBytesMax],
    ['A `count` of up to # entries', limits.sharedCountMax],
    ['fit into # of shared memory', limits.listMemoryBytesMax],
    ['indexes exceed #', limits.sortedBytesMax],
  ],
  'docs/guides/transactions.md': [
    ['at most once in #', limits.transactionIdMs],
    ['name up to # keys', limits.transactionKeysMax],
    ['themselves may total #', limits.transactionKeyBytesMax],
  ],
  'docs/guides/values.md': [
    ['up to # levels', limits.nestingMax],
    ['up to # properties', namesMax],
  ],
  'docs/operations/export.md': [
    ['all its siblings | #', limits.importRecordBytesMax],
    ['| # rows or #', limits.csvSampleRowsMax, limits.csvSampleBytesMax],
    ['`RS.IMPORT` request | #', limits.batchKeysMax],
  ],
  'docs/reference/api.md': [
    ['up to # keys, and', limits.batchKeysMax],
    ['once # other buckets', limits.clearedBucketsMax],
  ],
  'docs/reference/guarantees.md': [
    ['n = #, r = #, w = #, dw = #', n, r, w, dw],
    ['once # other buckets', limits.clearedBucketsMax],
    ['through a buffer of #', limits.frontLogs * limits.frontLogBytesMax],
    ['an entry that exceeds #', limits.frontLogBytesMax],
  ],
  'docs/reference/limits.md': [
    ['Another tag, in any cache | 1 in #', tagSlots],
    ['Another namespace, in any cache | 1 in #', namespaceSlots],
    ['a namespace in it | 1 in #', wholeSlots],
    ['The default is #', memory],
    ['no less than #', memoryDefault(3, undefined, 0)],
    ['another # per node', overhead],
    ['take up to # per cluster', limits.frontLogs * limits.frontLogBytesMax],
    ['may take another #', limits.frontReserveLogs * limits.frontLogBytesMax],
  ],
  'docs/reference/options.md': [
    ['number of nodes, from 1 to #', limits.nodesMax],
    ['the nodes run, from 0 to #', limits.nodesMax],
    ['one per thread, up to #', nodesDefault(1, 999, 2 ** 40)],
    ['in the ring, from 1 to #', limits.partitionsMax],
    ['a value in bytes: at most #', limits.valueBytesMaxCeiling],
    ['caches and buckets, in bytes, up to #', limits.decodedBytesCeiling],
    ['up to one day (default #)', linger],
    ['of each value, from 1 to #', limits.replicasMax],
    ['is pruned, from 1 to #', limits.clockEntriesCeiling],
    ['or # in a bucket with a home', limits.clockEntriesMaxHomed],
    ['`ttl: Infinity`. Default: #', ttl],
    ['across all nodes, at least #', limits.bucketMemoryMin],
    ['at least # bytes per entry', 8 * entryUnitsMin],
    ['`deadline`, in milliseconds, from 1 to #', limits.timeoutMsMax],
    ['# for `verify`', comparisonMsDefault],
    ['per page: 1 to #, or up to #', limits.walkRowsMax, limits.listedKeysMax],
  ],
  'docs/reference/redis-protocol.md': [
    ['clients to read, across all connections | #', connectionLimits.readAheadBytesMax],
    ['share a reserve of #', connectionLimits.readAheadBytesMax / 2],
    ['commands together can take #', connectionLimits.readAheadBytesMax * 3],
    ['that other clients hold | #', connectionLimits.deniedSecondsMax * 1_000],
    ['`PSUBSCRIBE` | #', patternBytesMax],
    ['Key size | 1 to #', limits.keyBytesMax],
    ['Request size | # and # arguments', requestBytesMaxDefault, argumentsMaxDefault],
    ['`AUTH` | # arguments of #', preAuthArgumentsMax, preAuthBulkBytesMax],
    ['| Connections | #', connectionsDefault],
    ['size | # commands and #', limits.transactionCommandsMax, limits.transactionBytesMax],
    ['one transaction | #', replyBytesMax],
  ],
  'docs/reference/traces.md': [['the first # rows', limits.csvSampleRowsMax]],
}

/** Returns the figures of each occurrence of the phrase, wherever its lines are wrapped. */
function figuresIn(page: string, phrase: string): number[][] {
  const pattern = new RegExp(phrase.replace(/[.|()]/g, '\\$&').replaceAll('#', figure), 'g')
  return [...textOf(page).replace(/\s+/g, ' ').matchAll(pattern)].map((match) => match.slice(1).map(amountOf))
}

test.each(Object.entries(statements))('the figures in %s are those in the code', (page, phrases) => {
  for (const [phrase, ...values] of phrases) {
    const found = figuresIn(page, phrase)
    expect.soft(found, `the page no longer says "${phrase}"`).not.toEqual([])
    for (const figures of found) expect.soft(figures, phrase).toEqual(values)
  }
})

test('the default sizes in a container are those that the code derives', () => {
  const rows = figuresIn('docs/reference/limits.md', '| # | # | # |')
  expect(rows).not.toEqual([])
  for (const [bytes, nodes = 0, perNode] of rows)
    expect([nodesDefault(undefined, undefined, bytes), memoryDefault(nodes, undefined, bytes)]).toEqual([
      nodes,
      perNode,
    ])
})
