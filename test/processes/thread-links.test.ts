// Tests which `Cluster.open` calls of a thread share a link to the holder process. No holder is started.

import { expect, onTestFinished, test, vi } from 'vitest'
import { checkClusterOptions } from '../../dist/client/arguments/options.js'
import { HolderLink } from '../../dist/processes/holder-link.js'
import { openHandle } from '../../dist/processes/thread-links.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

/** Returns a function that opens a handle on one directory, and resolves to the handle's link. */
function fakeLinks() {
  onTestFinished(() => void vi.restoreAllMocks())
  const { prototype } = HolderLink
  vi.spyOn(prototype, 'isShareable', 'get').mockReturnValue(true)
  vi.spyOn(prototype, 'addHandle').mockReturnThis()
  vi.spyOn(prototype, 'start').mockImplementation(async function (this: HolderLink) {
    onTestFinished(() => this.onClose())
    return this
  })
  const folder = temporary()
  return (options = {}, sharing = {}) =>
    openHandle({ folder, settings: checkClusterOptions(options), lingerMs: 0, ...sharing })
}

const defaults = checkClusterOptions({})

test.each([
  ['the timeout', { timeout: defaults.timeout + 1 }, {}],
  ['whether the timeout is fixed', { timeout: defaults.timeout }, {}],
  ['the routing', { routing: 'server' }, {}],
  ['lingerMs', {}, { lingerMs: 1 }],
  ['the use of shared memory', {}, { memory: 'socket' }],
  ["the dashboard's port", {}, { http: 0 }],
])('handles share a link only if they agree on %s', async (_, options, sharing) => {
  const open = fakeLinks()
  const links = [await open(), await open(options, sharing), await open(), await open(options, sharing)]
  expect(links.map((link) => links.indexOf(link))).toEqual([0, 1, 0, 1])
})
