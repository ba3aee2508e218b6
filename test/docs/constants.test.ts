// Compares the limits and defaults that the manual states with the values in the code. The API reference is
// generated, but the figures in its doc comments are typed by hand, so they are checked too.

import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { memoryDefault, nodesDefault } from '../../dist/client/arguments/default-sizes.js'
import { checkClusterOptions } from '../../dist/client/arguments/options.js'
import { textOf } from './pages.js'

const sizes = { KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 }
const units: Readonly<Record<string, number>> = { ...sizes, seconds: 1_000, hours: 3_600_000 }
const figure = `(\\d+(?:[,.]\\d+)*(?: (?:${Object.keys(units).join('|')}))?)`

function amountOf(text: string): number {
  const [digits = '', unit = ''] = text.split(' ')
  return Number(digits.replaceAll(',', '')) * (units[unit] ?? 1)
}

/** Evaluates a private `const name = 5`, a default `name = 5` or a fallback `name ?? 5` in a source file. */
function inSource(file: string, name: string): number {
  const pattern = new RegExp(`\\b${name}(?:: \\w+|'\\))? (?:=|\\?\\?) (\\d[\\w.]*(?: \\* \\w+)*)`)
  const expression = pattern.exec(textOf(`src/${file}.ts`))?.[1]
  if (expression === undefined) throw new Error(`src/${file}.ts gives no value to ${name}: update this test`)
  return runInNewContext(expression, { ...sizes })
}

const memory = memoryDefault(3, undefined, 64 * sizes.GiB)
const cluster = checkClusterOptions({ dir: 'data', nodes: 3, memory })
const { n, r, w, dw, ttl, clockEntries } = cluster.defaults
const cache = (name: string) => inSource('client/cache/settings', name)
const parser = (name: string) => inSource('server/resp/parser', name)
const timeout = inSource('client/arguments/option-checks', 'timeoutMsDefault')
const linger = inSource('processes/open', 'lingerMsDefault')
const overhead = inSource('client/arguments/default-sizes', 'nodeOverheadBytes')
const rangeLimit = inSource('client/bucket/range-query', 'limitDefault')

test('every default in the API reference, other than 0, is the value in the code', () => {
  const stated: Record<string, number> = {}
  for (const section of textOf('docs/reference/api.md').split('\n### ')) {
    for (const [, name, text] of section.matchAll(new RegExp(`^- \`(\\w+).* Default: ${figure}`, 'gm')))
      if (text !== '0') stated[`${section.split('\n', 1)[0]}.${name}`] = amountOf(text as string)
  }
  expect(stated).toEqual({
    'BucketProperties.n': n,
    'BucketProperties.r': r,
    'BucketProperties.w': w,
    'BucketProperties.dw': dw,
    'BucketProperties.clockEntries': clockEntries,
    'CacheOptions.jitter': cache('jitter'),
    'CacheOptions.timeout': cache('timeout'),
    'CacheOptions.retryAfter': cache('retryAfter'),
    'ClusterOptions.partitions': inSource('client/cluster/open-cluster', 'partitionsDefault'),
    'ClusterOptions.memory': memory,
    'ClusterOptions.valueBytesMax': cluster.valueBytesMax,
    'ClusterOptions.decodedBytesMax': cluster.decodedBytesMax,
    'ClusterOptions.reapAfterMs': cluster.reapAfterMs,
    'ClusterOptions.gossipEveryMs': cluster.gossipEveryMs,
    'DataWaitOptions.timeout': timeout,
    'HomeSettings.forgetAfterMs': inSource('client/home/settings', 'forgetAfterMsDefault'),
    'HomeSettings.hostAwayMs': inSource('client/home/settings', 'hostAwayMsDefault'),
    'JetstreamOptions.replicas': inSource('adapters/jetstream-home/stream', 'replicasDefault'),
    'JoinOptions.weight': inSource('client/operator/membership', 'weight'),
    'Lifetime.ttl': cache('ttl'),
    'LockOptions.ttl': inSource('client/lock/lease', 'ttlDefault'),
    'LockOptions.timeout': timeout,
    'PageOptions.port': inSource('monitor/monitor', 'port'),
    'RangeOptions.limit': rangeLimit,
    'RedisTierOptions.timeout': inSource('adapters/redis', 'timeout'),
    'RequestOptions.timeout': timeout,
    'ScanOptions.limit': inSource('client/bucket/scan', 'limitDefault'),
    'UndiciStoreOptions.bodyBytesMax': inSource('adapters/undici', 'bodyBytesMax'),
    'UpdateOptions.tries': limits.updateTriesDefault,
  })
})

/** Phrases by page. Each # stands for a figure, which must equal the corresponding value. */
const statements: Record<string, readonly (readonly [phrase: string, ...values: number[]])[]> = {
  'README.md': [
    ['exits # after its last client', linger],
    ['n = #, r = # and w = #', n, r, w],
    ['Keys can be up to #, values up to #', limits.keyBytesMax, cluster.valueBytesMax],
    ['(configurable to #), and a cluster can have # nodes', limits.valueBytesMaxCeiling, limits.nodesMax],
    ['each node holds up to #', memory],
  ],
  'docs/operations/upgrading.md': [
    ['replaced # after the last process', inSource('processes/succession', 'settledMs')],
    ['process has run for #', inSource('processes/succession', 'provenMs')],
    ['unused for #', inSource('base/installation/private-copy', 'unusedMsMax')],
  ],
  'docs/concepts.md': [
    ['of each key | #', n],
    ['to a read | #', r],
    ['store a write | #', w],
    ['durably | #', dw],
  ],
  'docs/guides/buckets.md': [
    ['up to # keys', limits.batchKeysMax],
    ['up to # entries', limits.batchKeysMax],
  ],
  'docs/guides/cache.md': [
    ...['ttl', 'jitter', 'timeout', 'retryAfter'].map((name) => [`| \`${name}\` | #`, cache(name)] as const),
    ['waits up to # ms for the value', inSource('client/cache/key-load', 'storeWaitMsMax')],
  ],
  'docs/guides/hosts.md': [
    ['stream of the last #', inSource('adapters/redis-tier/invalidation-log', 'entriesMax')],
  ],
  'docs/guides/jobs-integration.md': [['up to # queues', inSource('adapters/bullmq-status', 'queuesMax')]],
  'docs/guides/ranges.md': [
    ['# by default and at most #, or # with', rangeLimit, limits.walkRowsMax, limits.listedKeysMax],
    ['the first # bytes', limits.indexedTextBytesMax],
    ['on its heap, up to #', limits.listCacheBytesMax],
    ['indexes exceed #', limits.sortedBytesMax],
  ],
  'docs/guides/transactions.md': [
    ['at most once in #', limits.transactionIdMs],
    ['name up to # keys', limits.transactionKeysMax],
    ['themselves may total #', limits.transactionKeyBytesMax],
  ],
  'docs/guides/values.md': [
    ['up to # levels', limits.nestingMax],
    ['up to # properties', inSource('client/values/pack', 'namesMax')],
  ],
  'docs/operations/containers.md': [['budget # per node', overhead]],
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
  ],
  'docs/reference/limits.md': [
    ['The default is #', memory],
    ['no less than #', memoryDefault(3, undefined, 0)],
    ['another # per node', overhead],
  ],
  'docs/reference/options.md': [
    ['number of nodes, from 1 to #', limits.nodesMax],
    ['the nodes run, from 0 to #', limits.nodesMax],
    ['per thread), from # to #', nodesDefault(1, 1, 2 ** 40), nodesDefault(1, 999, 2 ** 40)],
    ['in the ring, from 1 to #', limits.partitionsMax],
    ['a value in bytes: at most #', limits.valueBytesMaxCeiling],
    ['caches and buckets, in bytes, up to #', limits.decodedBytesCeiling],
    ['up to one day (default #)', linger],
    ['of each value, from 1 to #', limits.replicasMax],
    ['is pruned, from 1 to #', limits.clockEntriesCeiling],
    ['or # in a bucket with a home', limits.clockEntriesMaxHomed],
    ['`ttl: Infinity`. Default: #', ttl],
    ['across all nodes, at least #', limits.bucketMemoryMin],
    ['at least # bytes per entry', 8 * inSource('storage/buffer/pools', 'entryUnitsMin')],
    ['`deadline`, in milliseconds, from 1 to #', limits.timeoutMsMax],
    ['# for `verify`', inSource('client/operator/compare', 'comparisonMsDefault')],
    ['per page: 1 to #, or up to #', limits.walkRowsMax, limits.listedKeysMax],
  ],
  'docs/reference/redis-protocol.md': [
    ['Key size | 1 to #', limits.keyBytesMax],
    ['Request size | # and # arguments', parser('requestBytesMaxDefault'), parser('argumentsMaxDefault')],
    ['`AUTH` | # arguments of #', parser('preAuthArgumentsMax'), parser('preAuthBulkBytesMax')],
    ['| Connections | #', inSource('server/redis-server', 'connectionsDefault')],
    ['size | # commands and #', limits.transactionCommandsMax, limits.transactionBytesMax],
    ['one transaction | #', inSource('server/commands/batch', 'replyBytesMax')],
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
  const rows = figuresIn('docs/operations/containers.md', '| # | # | # |')
  expect(rows).not.toEqual([])
  for (const [bytes, nodes = 0, perNode] of rows)
    expect([nodesDefault(undefined, 16, bytes), memoryDefault(nodes, undefined, bytes)]).toEqual([
      nodes,
      perNode,
    ])
})
