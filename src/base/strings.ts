// String methods for hot loops. A library that extends `String`, as ioredis 6 does, puts `String.prototype`
// into V8's dictionary mode. From then on, `text.charCodeAt(i)` looks the method up on every call, whereas a
// method that was saved beforehand is still inlined.

const { charCodeAt, slice } = String.prototype

/** Like `text.charCodeAt(at)`. */
export function codeAt(text: string, at: number): number {
  return charCodeAt.call(text, at)
}

/** Like `text.slice(start, end)`. */
export function sliceOf(text: string, start: number, end: number): string {
  return slice.call(text, start, end)
}
