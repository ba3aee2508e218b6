// Stores the replicator's checkpoint. It changes every second, so it lives in home.checkpoint, which file
// watchers such as nodemon ignore. home.json names that file, and is written once.
//
// home.json holds a checkpoint without progress, so a host that has lost home.checkpoint compares all keys
// with the home. A home.json without the reference is itself the checkpoint.

import { upgrade } from '../../client/cluster/upgrade-steps.js'
import { type HostRecord, hostText, parseHostText } from '../../replication/record.js'
import type { DataDirectory } from '../../storage/data-directory.js'
import type { DiskSteps } from '../../storage/disk-steps.js'

const identityFile = 'home.json'
const checkpointFile = 'home.checkpoint'

const toJson = (record: HostRecord): object => JSON.parse(hostText(record))

function fromJson(json: unknown): HostRecord {
  const record = parseHostText(JSON.stringify(json))
  upgrade('checkpoint', record.exact ?? {})
  return record
}

export class CheckpointFiles {
  /** The ID of the home for which home.json refers to the checkpoint. */
  private linkedHome: string | undefined

  constructor(private readonly directory: DataDirectory) {}

  /** Returns undefined if the directory has never had a home. */
  read(): HostRecord | undefined {
    const found = this.directory.readJson(identityFile)
    if (found === undefined) return undefined
    const record = fromJson(found)
    if (!('continuedIn' in record)) return record
    this.linkedHome = record.set
    return fromJson(this.directory.readJson(checkpointFile) ?? found)
  }

  async replace(record: HostRecord): Promise<void> {
    await this.directory.replaceJson(checkpointFile, toJson(record))
    if (this.linkedHome === record.set) return
    const identity = { ...toJson(withoutProgress(record)), continuedIn: checkpointFile }
    await this.directory.replaceJson(identityFile, identity)
    this.linkedHome = record.set
  }

  /**
   * Writes a checkpoint as part of a change in the directory's queue. `replace` must have succeeded before.
   */
  write(record: HostRecord): DiskSteps {
    return this.directory.steps.writeJson(checkpointFile, toJson(record))
  }
}

function withoutProgress({ set, secret, directory }: HostRecord): HostRecord {
  const nothing = { position: 0, through: 0, beat: 0, beatAt: 0, savedAt: 0, comparedAt: 0 }
  // This proof retains every tombstone for another `forgetAfterMs`.
  return { set, secret, directory, ...nothing, hosts: [], proofs: [{ at: 0, through: 0 }] }
}
