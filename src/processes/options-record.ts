// The file DIR/processes/options, in which a holder leaves the options for its successor. The process that
// spawns the successor may never have been attached, or may have been blocked while the options changed.
//
// Invariant: the record counts only if the last holder has written it, because a holder on a full disk
// writes none.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../base/system/attempt.js'
import { holderPid } from './holder-folder.js'
import { commonOf, type RunningOptions } from './holder-options.js'

export function recordForSuccessor(folder: string, options: RunningOptions): void {
  const record = { holder: process.pid, options: { ...commonOf(options), nodes: options.nodes } }
  // On a full disk, the attached processes use the options that they remember.
  attempt(() => writeFileSync(join(folder, 'options'), JSON.stringify(record), { mode: 0o600 }))
}

export function recordedOptions(folder: string): RunningOptions | undefined {
  const record = attempt(() => JSON.parse(readFileSync(join(folder, 'options'), 'utf8')))
  return record?.holder === holderPid(folder) ? (record.options as RunningOptions) : undefined
}
