// Recognizes the records of another store's dump, such as those of redis-dump and RIOT. Stored as whole
// objects, they would lose their expiries and types.
//
// Invariant: a record is never refused for its resemblance alone, because it may be an application's object.

type Fields = Readonly<Record<string, unknown>>

const redisDumpAdvice =
  "to keep its types and expiries, load the dump into a Redis server, and import from that server's URL"

function isRedisValue(record: unknown): boolean {
  const { type, value } = (record ?? {}) as Fields
  return (
    value !== undefined &&
    typeof type === 'string' &&
    /^(?:string|hash|list|z?set|stream|rejson-rl)$/i.test(type)
  )
}

/** A dump has either one record per key, or one object with a property for each key. */
function isRedisDump(record: Fields): boolean {
  if (record['key'] !== undefined) return isRedisValue(record)
  for (const name in record) return isRedisValue(record[name]) && Object.values(record).every(isRedisValue)
  return false
}

/** Returns the remedy for an invalid entry that looks like part of a dump. */
export function dumpAdvice(record: Fields): string | undefined {
  return isRedisDump(record) ? `this looks like a dump of Redis; ${redisDumpAdvice}` : undefined
}

export function isExpiryName(name: string): boolean {
  return /^(?:p?ttl|expir(?:y|ation|es?(?:_?at)?))$/i.test(name)
}

/** Returns a warning if storing this record as a whole object would lose a type or an expiry. */
export function dumpWarning(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const record = value as Fields
  // Only ringspun's own export has `expiresAt`.
  if (isRedisDump(record) && record['expiresAt'] === undefined)
    return `Warning: the input looks like a dump of Redis, but its records are stored as plain objects that never expire: ${redisDumpAdvice}`
  if (record['key'] === undefined || record['value'] === undefined) return undefined
  const name = Object.keys(record).find(isExpiryName)
  if (name === undefined) return undefined
  return `Warning: "${name}" is stored as an ordinary property, and the keys never expire: to set an expiry, import JSON with "key", "value" and "expiresAt", without --key`
}
