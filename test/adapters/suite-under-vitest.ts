// Lets BentoCache's driver test suite, which is written for the Japa test runner, run under vitest.

import { afterEach, assert, beforeAll, it } from 'vitest'

type Cleanup = () => unknown
type Run = (context: { assert: typeof assert; cleanup: (after: Cleanup) => void }) => unknown

/** The Japa functions that the suite uses. */
export const japa = {
  test(name: string, run: Run): void {
    it(name, async ({ onTestFinished }) => {
      await run({ assert, cleanup: (after) => void onTestFinished(async () => void (await after())) })
    })
  },
  group: {
    setup: (run: () => Promise<Cleanup>) =>
      beforeAll(async () => {
        const after = await run()
        return async () => void (await after())
      }),
    each: { teardown: (run: Cleanup) => afterEach(async () => void (await run())) },
    tap: () => {},
  },
}
