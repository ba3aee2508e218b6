// Describes a cluster that stores nothing on disk, and refuses the features that need a disk.

import { type ErrorCode, RingspunError } from '../../base/errors.js'

/** The reason why a cluster stores nothing on disk, as plain data. */
export interface Diskless {
  readonly code: ErrorCode
  /** The rest of a sentence whose subject is the feature that needs the disk. */
  readonly reason: string
}

export const withoutDirectory: Diskless = {
  code: 'option-invalid',
  reason: 'needs a data directory: set the option dir',
}

/** Throws if the cluster has no disk. `what` names the feature that needs one. */
export function checkDisk(what: string, diskless: Diskless | undefined): void {
  if (diskless !== undefined) throw new RingspunError(diskless.code, `${what} ${diskless.reason}`)
}
