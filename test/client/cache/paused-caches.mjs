// One cache for each way in which a load stores its result. Keys and values are small positive integers, so
// that threads can share the tier as an array.

export function openCaches(cluster, tierValues) {
  const tier = {
    get: async (key) => (tierValues[key] === 0 ? undefined : { value: tierValues[key] }),
    set: async (key, value) => {
      // The pause may fall between the call and its effect.
      await undefined
      tierValues[key] = value
    },
    delete: async (key) => void tierValues.fill(0, Number(key), Number(key) + 1),
  }
  return {
    plain: cluster.cache('plain'),
    kept: cluster.cache('kept', { keep: 'restart' }),
    tiered: cluster.cache('tiered', { tier }),
    failing: cluster.cache('failing', { retryAfter: 600_000 }),
  }
}
