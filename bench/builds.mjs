// Finds or creates the builds of a comparison. Without a name, the build is the one in this checkout.

import { resolveBuild, root } from '../scripts/upgrades/releases.mjs'
import { UsageError } from './arguments.mjs'

/** Returns the folder of a build. `name` is a built checkout, or a commit that is then built in `scratch`. */
export function findBuild(name, scratch) {
  if (name === undefined) return root
  const folder = resolveBuild(name, scratch)
  if (folder !== undefined) return folder
  throw new UsageError(`"${name}" is neither a commit of this clone nor a built checkout`)
}

/** Returns the label and folder of this build, and of an earlier one if it is named. */
export function buildsToCompare(earlier, scratch) {
  const builds = [['this', root]]
  if (earlier !== undefined) builds.push([earlier, findBuild(earlier, scratch)])
  return builds
}
