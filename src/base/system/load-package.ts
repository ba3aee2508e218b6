// Loads packages lazily. File tracers, which copy a program's dependencies, can follow `load('name')` but not
// `createRequire(url)('name')`. rolldown turns a `load` that is used only once into the latter.

import { createRequire } from 'node:module'

/**
 * Loads a package. The result is `unknown`, because the package either has no types or the caller supplies
 * them. With `from`, the package is resolved as that file would resolve it.
 */
export function loadPackage(name: 'koffi' | 'piscina' | 'fs-native-extensions', from?: string): unknown {
  if (from !== undefined) return createRequire(from)(name)
  const load = createRequire(import.meta.url)
  if (name === 'koffi') return load('koffi')
  if (name === 'piscina') return load('piscina')
  return load('fs-native-extensions')
}
