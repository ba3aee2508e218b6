// Decides which failures CI may retry, and names the tests that passed only on a retry. A busy machine can
// make a test on real threads time out. Any other failure may be a race, which a retry would hide. This
// includes a poll that gives up, because the last value that it saw was wrong.

interface Failure {
  readonly message?: string
  readonly code?: unknown
  readonly cause?: unknown
}

/** Whether time ran out for a test, a hook, a command or a request. */
export function isTimeout({ message = '', code, cause }: Failure): boolean {
  if (/^((Test|Hook) timed out in|timed out after) \d+ ?ms/.test(message)) return true
  if (code === 'deadline' || code === 'expired') return true
  return typeof cause === 'object' && cause !== null && isTimeout(cause)
}

export default class Retried {
  private readonly found: string[] = []

  onTestCaseResult(test: {
    readonly fullName: string
    readonly module: { readonly relativeModuleId: string }
    diagnostic(): { readonly flaky: boolean } | undefined
    result(): { readonly errors?: readonly { readonly message: string }[] | undefined }
  }): void {
    // The test of this mechanism times out on purpose.
    if (test.diagnostic()?.flaky !== true || test.module.relativeModuleId === 'test/support/retried.test.ts')
      return
    const reason = test.result().errors?.[0]?.message.split('\n')[0] ?? 'no message'
    this.found.push(`  ${test.module.relativeModuleId} > ${test.fullName}: ${reason}`)
  }

  onTestRunEnd(): void {
    if (this.found.length > 0) process.stdout.write(`\n passed at a later try:\n${this.found.join('\n')}\n`)
  }
}
