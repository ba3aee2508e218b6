// What a greeting decides: whether two processes can share a cluster, and whether a holder yields.

import { expect, it } from 'vitest'
import { compareReleases, isCompatible, ownRelease, refusedBy } from '../../dist/processes/greeting.js'

it('releases are ordered by their versions, and builds of one version by their formats', () => {
  const versions = ['0.9.0', '0.10.0-rc.2', '0.10.0-rc.10', '0.10.0', '1.0.0']
  const ordered = versions.flatMap((ringspun) =>
    [9, 10].map((format) => ({ ...ownRelease, ringspun, format })),
  )
  expect(ordered.toReversed().sort(compareReleases)).toEqual(ordered)
})

it('a peer with another serialization format is incompatible, and the error names both formats', () => {
  const peer = { ...ownRelease, serialization: 17 }
  expect([isCompatible(ownRelease), isCompatible(peer)]).toEqual([true, false])
  expect(refusedBy('data', { ...peer, state: 'refused' })).toMatchObject({
    code: 'holder-version',
    message: expect.stringMatching(/serialization format 17, but this process uses format 15/),
  })
})
