// Groups of checks that several bugs share (src/lab/sim/check-name.ts); one check of a group must find the
// bug.

export const lost = ['an acknowledged write is lost', 'a read missed what it must see']
export const differ = ['replicas differ', ...lost]
export const back = ['a value that was replaced is back', 'siblings of which one replaces the other', ...lost]
export const dots = ['a dot names two writes', 'a value stands twice', ...lost]
