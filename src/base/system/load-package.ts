// Loads packages at their first use. Tools that copy what a program needs follow `load('name')`, and not `createRequire(url)('name')`, which
// rolldown makes of a `load` that is used once.

import { createRequire } from 'node:module'

/** `unknown`: the package has no types, or its user names them. */
export function loadPackage(name: 'koffi' | 'piscina' | 'fs-native-extensions'): unknown {
  const load = createRequire(import.meta.url)
  if (name === 'koffi') return load('koffi')
  if (name === 'piscina') return load('piscina')
  return load('fs-native-extensions')
}
