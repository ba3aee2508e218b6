// Checks the lists of test files that CI uses. Vitest ignores a path that matches nothing, and a file that
// names an unknown slice would never run.

import { existsSync, readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const read = (path: string) => readFileSync(path, 'utf8')

it.each(['.ci/steps.sh', '.ci/rotating-tests', 'test/support/placement.ts'])(
  'every test file that %s names exists',
  (list) => {
    const files = read(list).match(/test\/[\w/.-]+\.test\.ts/g) ?? []
    expect(files).not.toEqual([])
    expect(files.filter((file) => !existsSync(file))).toEqual([])
  },
)

it('the rotating tests are spread over exactly the slices of CI', () => {
  const slices = /^slices=\((.+)\)$/m.exec(read('.ci/steps.sh'))?.[1]?.split(' ')
  expect(slices).toHaveLength(8)
  expect(new Set(read('.ci/rotating-tests').match(/^[a-z]\S*/gm))).toEqual(new Set(slices))
})
