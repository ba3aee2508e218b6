// Decides which failures CI may retry, and names the tests that passed only on a retry. A busy machine can
// make a test on real threads time out. Any other failure may be a race, which a retry would hide.

/** Matches the error of a test or hook that exceeded its time limit. */
export const timedOut = /^(Test|Hook) timed out in \d+ms/

export default class Retried {
  private readonly found: string[] = []

  onTestCaseResult(test: {
    readonly fullName: string
    readonly module: { readonly relativeModuleId: string }
    diagnostic(): { readonly flaky: boolean } | undefined
    result(): { readonly errors?: readonly { readonly message: string }[] | undefined }
  }): void {
    if (test.diagnostic()?.flaky !== true) return
    const reason = test.result().errors?.[0]?.message.split('\n')[0] ?? 'no message'
    this.found.push(`  ${test.module.relativeModuleId} > ${test.fullName}: ${reason}`)
  }

  onTestRunEnd(): void {
    if (this.found.length > 0) process.stdout.write(`\n passed at a later try:\n${this.found.join('\n')}\n`)
  }
}
