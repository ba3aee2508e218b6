// The first phase of a holder that replaces a running one. Requests wait from the shutdown of the old holder
// until the new one is open, so a standby first does all the work that needs no lock on the directory.
//
// Invariant: a standby asks the old holder to exit only after all its own code has loaded.

import { keepPrograms } from '../base/installation/installation.js'
import type { ClusterSettings } from '../client/arguments/options.js'
import { readHomeSettings } from '../client/home/settings.js'
import { preload } from '../runtime/threads/node-thread.js'
import type { ReadyThread } from '../runtime/threads/ready-threads.js'
import { processesDirectory } from '../storage/data-directory.js'
import { optionsInUse } from './client-marks.js'
import { checkOpening } from './holder-folder.js'
import { optionsAfterExit } from './holder-options.js'
import { recordedOptions } from './options-record.js'
import { endPredecessor } from './reach-holder.js'
import type { HolderOptions } from './spawn-holder.js'

/** Resolves to the options to open the directory with, once the process `predecessor` has released it. */
export async function standBy(
  dir: string,
  options: HolderOptions,
  threads: readonly ReadyThread[],
  predecessor: number,
  log: ClusterSettings['log'],
): Promise<HolderOptions> {
  // The process must not exit while a thread is loading an addon, so this waits for all of them.
  const loads = await Promise.allSettled(
    threads.map(({ pool }) => pool.run(options.store, { name: 'preload' })),
  )
  for (const load of loads) if (load.status === 'rejected') throw load.reason
  preload(threads.length === 0 ? options.store : undefined)
  checkOpening({ ...options, dir })
  keepPrograms(dir, log)
  if (options.home !== undefined) await readHomeSettings(options.home)
  const folder = processesDirectory(dir)
  await endPredecessor(dir, folder, predecessor)
  // `ringspun stop` may have changed the options since this process was spawned.
  const recorded = recordedOptions(folder)
  return recorded === undefined ? options : optionsAfterExit(recorded, optionsInUse(folder))
}
