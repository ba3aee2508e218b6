// Groups of checks that several bugs share (src/lab/sim/check-name.ts); one check of a group must find the
// bug. The file also has the one `focus` that several tables use.

export const lost = ['an acknowledged write is lost', 'a read missed what it must see']
export const differ = ['replicas differ', ...lost]
export const back = ['a value that was replaced is back', 'siblings of which one replaces the other', ...lost]
export const dots = ['a dot names two writes', 'a value stands twice', ...lost]
export const premature = ['an acknowledgement is premature']
export const notKept = ['an acknowledged copy is lost']
export const tooFew = ['a quorum is too small']
export const misreported = ['a replica is misreported']
export const notFlushed = ['a flushed object differs from its row']

/** A node loses its data, and takes a while to catch up. */
export const wipedNode = {
  kinds: ['wipe', 'slow-disk', 'tail', 'clog'],
  copies: 3,
  seconds: 10,
  style: 'register',
}
