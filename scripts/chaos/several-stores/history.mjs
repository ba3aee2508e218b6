// The writes that age the directories of the round `several-stores`. Each key's history is a function of its
// number, and each value repeats a marker that names its key and version.

export const clusterOptions = { nodes: 3, partitions: 4, memory: 8 << 20, reapAfterMs: 0 }

const everywhere = { w: 3, dw: 3 }
export const buckets = {
  latest: { conflicts: 'last-write-wins', ...everywhere },
  siblings: { conflicts: 'siblings', ...everywhere },
  exact: { exact: true, ...everywhere },
  single: { conflicts: 'last-write-wins', n: 1 },
}

const keysPerBucket = 120

/** What each step does to a key, by the last digit of its number: put, delete or nothing. */
const steps = [
  // These writes are in the older copies too.
  'ppppppp...',
  // These end up in tables, and their tombstones are reaped.
  '.pd...dp..',
  // These are flushed to the engine's write-ahead log.
  '...pd...p.',
  // These are only in the redo log when the process is killed.
  '.....dp..p',
]

/** The bucket `single` is filled in a last step, so that only one of the directories has it. */
export const singleStep = steps.length

export function changesOf(step) {
  const names = Object.keys(buckets).filter((name) => (name === 'single') === (step === singleStep))
  return names.flatMap((bucket) =>
    Array.from({ length: keysPerBucket }, (_, number) => {
      const action = steps[step]?.[number % 10] ?? 'p'
      const key = `k${String(number).padStart(3, '0')}`
      const marker = action === 'p' ? `<${bucket}/${key}@${step}>` : undefined
      const value = marker?.repeat(number % 13 === 0 ? 150 : 20)
      return action === '.' ? [] : { bucket, key, id: `${bucket}/${key}`, marker, value }
    }).flat(),
  )
}

const changesUpTo = (lastStep) => Array.from({ length: lastStep + 1 }, (_, step) => changesOf(step)).flat()

/** Returns the last change of every key. */
export function stateAfter(lastStep) {
  return [...new Map(changesUpTo(lastStep).map((change) => [change.id, change])).values()]
}

const markers = new Map(changesUpTo(singleStep).map(({ value, marker }) => [value, marker]))

/** Abbreviates the values that a read returned. */
export function markersOf(values) {
  return values.map((value) => markers.get(String(value)) ?? 'garbage')
}
