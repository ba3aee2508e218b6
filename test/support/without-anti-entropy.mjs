// A build whose nodes never compare replicas on their own. A test that waits for equal replicas uses it,
// because anti-entropy would repair a replica that never received its write.

import { pathToFileURL } from 'node:url'
import { bundleNodes, copyBuild, plant } from '../../scripts/copy-build.mjs'

export const plants = () => ({ 'actors/anti-entropy/anti-entropy.js': { arm: () => () => {} } })

/** Creates the build in an empty directory, and returns the URL of its dist/, without a trailing slash. */
export async function buildWithoutAntiEntropy(home) {
  const dist = copyBuild(home)
  await plant(dist, import.meta.url)
  await bundleNodes(dist)
  return pathToFileURL(dist).href
}
