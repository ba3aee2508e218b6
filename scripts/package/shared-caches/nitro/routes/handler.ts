// A cached handler. Its response is unique unless it comes from the cache.

export default defineCachedEventHandler(() => crypto.randomUUID(), { maxAge: 3_600 })
