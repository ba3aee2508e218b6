// Planted bugs. Each disables one of the checks by which a thread knows that a decoded value is still current
// (client/cache/store/decoded-values.ts).

/** `placeWord.node` of storage/buffer/reader.ts. */
const nodeWord = 4
const yes = () => () => true
const no = () => () => false
const memory = (method, plant) => ({
  'client/cache/store/decoded-values.js': { [`DecodedMemory.${method}`]: plant },
})
const reader = (method, plant) => ({ 'storage/buffer/reader.js': { [`ObjectReader.${method}`]: plant } })
/**
 * Drops some of an entry's invalidation slots. Their order is: the cache and its namespaces, then the tags,
 * then the key.
 */
const without = (chosen) => ({
  'client/cache/store/decoded-values.js': {
    'DecodedValues.keep': (keep) =>
      function (key, entry, value, slots, generation) {
        const rest = slots.filter((_, i, all) => !chosen(i, all.length))
        return keep.call(this, key, entry, value, rest, generation)
      },
  },
})

export const lines = {
  'the cluster is closed': { 'client/requests/requests.js': { 'Requests.refuses': no } },
  'the time is over': { 'runtime/threads/clock.js': { hitWall: () => (end) => end - 1 } },
  'reads may go elsewhere': memory('isSameEra', yes),
  'its owner may be another': memory('isInEra', yes),
  'a bucket was cleared': memory('areSameClears', yes),
  'it was this bucket': memory('wasCleared', no),
  'something was invalidated': memory('areSameInvalidations', yes),
  'it was the cache or a namespace': without((i, length) => i < length - 2),
  'it was its tag': without((i, length) => i === length - 2),
  'its deletion could not be stored': without((i, length) => i === length - 1),
  'the link is cut': {
    'runtime/shared/shared-reads.js': {
      'SharedReads.isCurrent': () =>
        function (places, at) {
          return this.readers[places[at + nodeWord]].isCurrent(places, at)
        },
    },
  },
  'the front has a newer record': memory('hasRecord', no),
  'its record was replaced': memory('isSameRecord', yes),
  'the slot has another entry': reader('isInSlot', yes),
  'the place has another entry': reader('hasSameReuseCount', yes),
}

export const plants = (line) => lines[line]
