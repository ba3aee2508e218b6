// Planted bugs in the key statistics that are used to count a bucket (see bugs.mjs).

const found = ['an account is wrong']

export const countBugs = [
  {
    name: 'an eviction or an expiry leaves the published key statistics unchanged',
    file: 'runtime/key-stats/key-stats.js',
    of: 'KeyStats.statsOf',
    plant: () =>
      function (entry) {
        return this.bucketAt(entry).at(this.partitionOf(entry.hash))
      },
    found,
  },
  {
    name: 'published key statistics stay valid after a key has expired',
    file: 'runtime/shared/stats-table.js',
    of: 'StatsSlot.unlock',
    plant: (unlock) =>
      function (from, _until, hasShadowedValues) {
        unlock.call(this, from, Number.POSITIVE_INFINITY, hasShadowedValues)
      },
    found,
  },
  {
    name: 'a restarted node leaves the published key statistics of its predecessor',
    file: 'runtime/key-stats/published-stats.js',
    of: 'PublishedStats.withdraw',
    plant: () => () => {},
    found,
  },
  {
    name: 'a replaced row that expires stays in the stored totals',
    file: 'runtime/derived/derived-rows.js',
    of: 'DerivedRows.replacing',
    plant: () => () => {},
    found,
  },
  {
    name: 'expired keys stay in the key statistics',
    file: 'runtime/key-stats/expiry-wheel.js',
    of: 'ExpiryWheel.take',
    plant: () => () => new Uint32Array(0),
    found,
  },
  {
    name: 'a deleted key stays in the key statistics',
    file: 'runtime/key-stats/partition-stats.js',
    of: 'PartitionStats.change',
    plant: (change) =>
      function (by, ends, ...rest) {
        // The end time of a tombstone is negative infinity.
        change.call(
          this,
          by,
          by === 1 && ends === Number.NEGATIVE_INFINITY ? Number.MAX_VALUE : ends,
          ...rest,
        )
      },
    found,
  },
]
