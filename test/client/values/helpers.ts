// Helpers for tests that compare decoded values, and that modify them as a caller might.

/** Unlike `toEqual`, the result distinguishes the order of keys, holes and prototypes. */
export function describeExactly(value: unknown): string {
  if (typeof value !== 'object' || value === null)
    return `${typeof value} ${Object.is(value, -0) ? '-0' : value}`
  if (value instanceof Date) return `Date ${value.getTime()}`
  if (Buffer.isBuffer(value)) return `Buffer ${value.toString('hex')}`
  const kind = Array.isArray(value) ? value.length : Object.getPrototypeOf(value) === Object.prototype
  return `${kind} {${Object.entries(value).map(([name, part]) => `${name}: ${describeExactly(part)}`)}}`
}

/** Modifies a value at every depth. */
export function spoil(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  if (value instanceof Date) value.setTime(1)
  else if (Buffer.isBuffer(value)) value.fill(0xee)
  else {
    for (const part of Object.values(value)) spoil(part)
    for (const name of [...Object.keys(value), 'added']) Reflect.set(value, name, 'spoiled')
  }
}
