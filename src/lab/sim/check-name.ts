// The names of all checks. They are part of the public API of `ringspun/sim` and must not change. Each
// violation carries one of these names, and each planted bug (test/lab/sim/planted/) lists the checks that
// should detect it.

export type CheckName =
  | 'an acknowledged write is lost'
  | 'an acknowledgement is premature'
  | 'an acknowledged copy is lost'
  | 'a quorum is too small'
  | 'a replica is misreported'
  | 'a flushed object differs from its row'
  | 'a value from nowhere'
  | 'a refused write is seen'
  | 'a value that was replaced is back'
  | 'siblings of which one replaces the other'
  | 'a value stands twice'
  | 'a read missed what it must see'
  | 'a dot names two writes'
  | 'two have won'
  | 'an exact bucket is not linearizable'
  | 'a forged context was taken'
  | 'a request was answered late or never'
  | 'an error without a code'
  | 'replicas differ'
  | 'a hint is gone before its owner has it'
  | 'a keeper denies its hint'
  | 'what is dead is forgotten too early'
  | 'hints are left'
  | 'the cluster is not whole'
  | 'a limit is passed'
  | 'the ring is wrong'
  | 'an account is wrong'
  | 'cleared keys are left'
  | 'a count is wrong'
  | 'a list is wrong'
  | 'a range is wrong'
  | 'an invariant is broken'
  | 'the application says so'

/** Reports a violation. */
export type Fail = (check: CheckName, text: string) => void
