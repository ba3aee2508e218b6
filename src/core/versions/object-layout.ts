// The format of an encoded object. All numbers are little-endian.
//
//     u8 format, u8 kind, the body for that kind, u32 crc32
//
//     kind 0, any object:
//         varint entries { f64 actor, varint counter, u32 time },
//         varint siblings { varint 1 + first entry of its actor (0: f64 actor follows), varint counter,
//             f64 timestamp, u8 flags, u8 encoding,
//             depending on flags: varint counter - line, f64 attempt, f64 expires;
//             varint length, value }
//     kind 1, a single last-write-wins value:
//         u8 flags, u8 encoding, f64 timestamp, f64 actor, varint counter, u32 time,
//         depending on flags: f64 expires; value
//     kind 2, an object whose clock has line entries. Like kind 0, but with
//         entries { f64 actor, varint counter, varint counter - line + 1 (0: all events), u32 time }
//
// Nearly every object in a cache or session store is of kind 1, which is small, fast to decode, and
// comparable without decoding.

export const format = 1
export const anyKind = 0
export const latestKind = 1
export const linesKind = 2

export const deletedFlag = 1
export const expiresFlag = 2
export const lineFlag = 4
export const attemptFlag = 8
/** Flags 16 to 64 hold the value's data type (core/crdt/typed-value.ts), or 0 if none. Flag 128 must be 0. */
export const typeShift = 4
export const typeFlags = 7 << typeShift
/** A value with one of these flags is deleted or has an expiry. */
export const mortalFlags = deletedFlag | expiresFlag
export const stampAt = 4
/** The offset of the dot's counter in kind 1, after the timestamp and the actor. */
export const dotCounterAt = stampAt + 16
/** The minimum sizes of a clock entry and a sibling, used to validate a count before allocating for it. */
export const entryBytesMin = 13
export const siblingBytesMin = 13
