// A cached function without stale-while-revalidate, for which Nitro passes a TTL to the driver.

const unique = defineCachedFunction(() => crypto.randomUUID(), { name: 'unique', maxAge: 3_600, swr: false })

export default defineEventHandler(() => unique())
