// Locates the build that the matrix tests: this package, or the folder in RINGSPUN_BUILD.

import { resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const root = process.env.RINGSPUN_BUILD ?? fileURLToPath(new URL('../..', import.meta.url))

export const program = resolve(root, 'dist/cli/main.cjs')

/** @param {string} path A module in dist/. */
export const load = (path) => import(pathToFileURL(resolve(root, 'dist', path)).href)
