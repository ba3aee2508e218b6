// Loads packages lazily, from the private copy if the installed files have changed
// (src/base/installation/installation.ts).

import { createRequire } from 'node:module'

let origin = (): URL | string => import.meta.url

export function resolvePackagesFrom(find: () => URL): void {
  origin = find
}

/** Returns the `require` for dependencies. Throws `package-changed` or `bundled` if they are missing. */
export function packageLoader(): NodeJS.Require {
  return createRequire(origin())
}
