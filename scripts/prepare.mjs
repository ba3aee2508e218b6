// The `prepare` script, which builds dist/. npm runs it after an installation in a clone, and before it packs
// the clone that `npm install git+…` creates. After `npm ci --omit=dev`, the build tools are missing and this
// script does nothing, so such an installation must bring its own dist/.
import { createRequire } from 'node:module'

const { resolve } = createRequire(import.meta.url)

function hasTools() {
  try {
    return [resolve('typescript/package.json'), resolve('rolldown')].length > 0
  } catch {
    return false
  }
}

if (hasTools()) await import('./build.mjs')
