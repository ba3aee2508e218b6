// Type aliases for the numbers used throughout the code, so that a signature shows the unit. They are plain
// numbers at run time. `Key` is branded, because confusing it with another string would lose data.

declare const brand: unique symbol
export type Brand<T, Name extends string> = T & { readonly [brand]: Name }

/** A duration or a timestamp, in milliseconds. */
export type Millis = number

/** The number of a thread. Nodes are numbered from 1 to 64, and client threads have higher numbers. */
export type NodeId = number

/** Index of a partition, 0 <= partition < Q. */
export type Partition = number

/** A unique random ID for one run of a node, persisted before that run's first write. 1 <= x < 2^53. */
export type Incarnation = number

/** A request ID, which is unique among a requester's pending requests. 0 <= id < 2^32. */
export type RequestId = number

/**
 * An internal key, `bucket + NUL + key`, as a binary string with one character per byte (codes 0 to 255). It
 * is a string because JavaScript's maps and comparisons are fastest with strings, and binary so that any key
 * is valid.
 */
export type Key = Brand<string, 'Key'>
