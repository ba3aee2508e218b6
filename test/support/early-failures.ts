// A reporter that prints each failure at once. Vitest prints the errors only when the whole suite has ended.

import type { Reporter, TestCase } from 'vitest/node'

export default class EarlyFailures implements Reporter {
  onTestCaseResult(test: TestCase): void {
    const { state, errors } = test.result()
    if (state !== 'failed') return
    const reasons = errors.map(({ stack, message }) => (stack ?? message).slice(0, 2_000)).join('\n')
    process.stdout.write(`FAILED ${test.module.relativeModuleId} > ${test.fullName}\n${reasons}\n`)
  }
}
