// Reads a closed directory as `ringspun check` and `ringspun salvage` do, without the cost of a process.

import { decodeVerified } from '../../../dist/core/versions/object-codec.js'
import { liveSiblings } from '../../../dist/core/versions/read.js'
import { salvageDirectory } from '../../../dist/owner/operator/salvage/salvage.js'
import { markersOf } from './history.mjs'

export async function salvaged(dir) {
  const found = {}
  const onObject = (bucket, key, object) => {
    const live = liveSiblings(decodeVerified(object), Date.now())
    found[`${bucket}/${key}`] = markersOf(live.map(({ value }) => Buffer.from(value)))
  }
  const { losses } = (await salvageDirectory(dir, { onObject })).report
  const isStated = ({ bucket, key }) =>
    losses
      .find((loss) => loss.bucket === bucket)
      ?.ranges.some(({ from, to }) => key >= (from ?? key) && key <= (to ?? key))
  return { found, isStated }
}
