// Parses strace output into a list of calls with their start and end, to tell whether one call finished
// before another started. Line numbers serve as time.

export interface Call {
  readonly name: string
  /** The path of the call's file descriptor, or the path that it opens. */
  readonly path: string
  /** The whole output for the call. */
  readonly text: string
  readonly begun: number
  /** The file descriptor that the call returned, with its path as in `text`, or '' if there is none. */
  made: string
  /** Infinity if strace did not see the call return. */
  ended: number
  succeeded: boolean
}

/**
 * Parses the output of `strace -f -y -o FILE`. Each line starts with the thread ID, and overlapping calls are
 * printed in two parts.
 */
export function parseStrace(log: string): Call[] {
  const calls: Call[] = []
  const unfinished = new Map<string, Call>()
  for (const [at, line] of log.split('\n').entries()) {
    const thread = /^\d+/.exec(line)?.[0] ?? ''
    const resumed = /^\d+\s+<\.\.\. \w+ resumed>/.test(line)
    if (resumed) {
      const call = unfinished.get(thread)
      unfinished.delete(thread)
      if (call !== undefined) finish(call, at, line)
      continue
    }
    const [, name, rest] = /^\d+\s+(\w+)\((.*)$/.exec(line) ?? []
    if (name === undefined || rest === undefined) continue
    const call = {
      name,
      path: pathOf(rest),
      text: rest,
      begun: at,
      made: '',
      ended: Number.POSITIVE_INFINITY,
      succeeded: false,
    }
    calls.push(call)
    if (rest.endsWith('<unfinished ...>')) unfinished.set(thread, call)
    else finish(call, at, line)
  }
  return calls
}

function finish(call: Call, at: number, line: string): void {
  call.ended = at
  call.succeeded = !/ = -1 E/.test(line)
  call.made = / = (\d+<[^>]*>)$/.exec(line)?.[1] ?? ''
}

/** Returns the writes that are durable when they return, because their descriptor has O_DSYNC. */
export function syncedWrites(calls: readonly Call[]): Set<Call> {
  const through = new Set<string>()
  for (const { text, made } of calls) if (text.includes('O_DSYNC')) through.add(made)
  return new Set(
    calls.filter(
      ({ name, text }) => name.includes('write') && through.has(/^\d+<[^>]*>/.exec(text)?.[0] ?? ''),
    ),
  )
}

/** openat(AT_FDCWD<…>, "path"…, unlink("path"), write(7<path>…. */
function pathOf(args: string): string {
  return /^(?:AT_FDCWD\S*, )?"([^"]*)"/.exec(args)?.[1] ?? /^\d+<([^>]*)>/.exec(args)?.[1] ?? ''
}
