// The real `process` object. Jest gives its tests a copy that has all the values but receives no events.

import { runInThisContext } from 'node:vm'

export const nodeProcess = runInThisContext('process') as NodeJS.Process

/** Bun and Deno run most of Node's API, but not native modules that call libuv. */
export const runtime: 'node' | 'bun' | 'deno' =
  (['bun', 'deno'] as const).find((name) => process.versions[name] !== undefined) ?? 'node'
