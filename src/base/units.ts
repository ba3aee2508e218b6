// Names for the numbers that all parts share, so that a signature tells the unit. They are plain numbers at run time. `Key` is
// branded, because mixing it up with another text would lose data.

declare const brand: unique symbol
export type Brand<T, Name extends string> = T & { readonly [brand]: Name }

/** A duration or a timestamp, in milliseconds. */
export type Millis = number

/** The number of a thread. Nodes are numbered from 1 to 64, and client threads have higher numbers. */
export type NodeId = number

/** Index of a partition, 0 <= partition < Q. */
export type Partition = number

/** Names one life of a node for ever: drawn at random, and persisted before the first write of that life. 1 <= x < 2^53. */
export type Incarnation = number

/** Unique among the open requests of a requester. 0 <= id < 2^32. */
export type RequestId = number

/**
 * `bucket + NUL + key`, one character a byte (codes 0 to 255). A string, because maps and comparisons of JavaScript are fastest
 * with strings; bytes, so that any key is legal.
 */
export type Key = Brand<string, 'Key'>
