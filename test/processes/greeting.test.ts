// The order of releases, which decides whether a holder yields to a process.

import { expect, it } from 'vitest'
import { compareReleases, ownRelease } from '../../dist/processes/greeting.js'

it('releases are ordered by their versions, and builds of one version by their formats', () => {
  const versions = ['0.9.0', '0.10.0-rc.2', '0.10.0-rc.10', '0.10.0', '1.0.0']
  const ordered = versions.flatMap((ringspun) =>
    [9, 10].map((format) => ({ ...ownRelease, ringspun, format })),
  )
  expect(ordered.toReversed().sort(compareReleases)).toEqual(ordered)
})
