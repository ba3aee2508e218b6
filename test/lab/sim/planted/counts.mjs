// Planted bugs in the key statistics that are used to count a bucket (see bugs.mjs).

const found = ['an account is wrong']

export const countBugs = [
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
