// The entry point of the holder process for a shared target whose events affect nodes. An ordinary holder
// lets no other process inject faults, so the generator starts this one, and controls it over their private
// channel.
//
// Invariant: the process exits with its parent.

import { expose } from 'comlink'
import type { ClusterOptions } from '../../../client/api/api.js'
import { serveDirectory } from '../../../processes/serve-directory.js'
import { declarePoolOwned } from '../../../runtime/threads/libuv-pool.js'
import { followParent, processEndpoint } from '../process-endpoint.js'
import type { Target } from './connection.js'
import { targetOfCluster } from './in-process.js'

export interface HolderControl extends Pick<Target, 'checkEvents' | 'act' | 'isChanging' | 'close'> {
  /** Resolves when other processes can attach. Call it before any other method. */
  open(options: ClusterOptions & { readonly dir: string }): Promise<void>
}

let target: Target
const control: HolderControl = {
  open: async (options) => {
    const { cluster, close } = await serveDirectory({ ...options, log: () => {} })
    target = { ...targetOfCluster(cluster, '', { prefix: '' }), close }
  },
  checkEvents: (events) => target.checkEvents(events),
  act: (action) => target.act(action),
  isChanging: () => target.isChanging(),
  close: () => target.close(),
}

followParent()
declarePoolOwned()
expose(control, processEndpoint(process, 'control'))
