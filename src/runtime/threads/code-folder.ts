// The folder in which this process's threads find V8's code cache from earlier processes
// (src/base/system/code-cache.ts). Node passes the path to each new thread.

import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'

const name = 'ringspun code'

/** Sets the folder for threads that are spawned from now on. */
export function setCodeFolder(folder: string | undefined): void {
  if (folder !== undefined) setEnvironmentData(name, folder)
}

export function codeFolder(): string | undefined {
  return getEnvironmentData(name) as unknown as string | undefined
}
