// Creates a copy of the build whose functions can be replaced by name. Its nodes and its server run the
// modules in dist/ instead of the bundles (dist/node.cjs, dist/serve.js). Tests use it to inject planted
// bugs, thread exits at chosen stages, and tracing, so that the product needs no code for them.

import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const nodeModule = 'runtime/threads/node-thread.js'

function setNodeProgram(dist, file) {
  const program = `exports.live = async (task) => (await import('./${file}')).live(task)\n`
  writeFileSync(join(dist, 'node.cjs'), program)
}

/** Creates the copy in an existing directory, and returns the path of its dist/. */
export function copyBuild(home) {
  const dist = join(home, 'dist')
  cpSync(join(root, 'dist'), dist, { recursive: true, filter: (from) => !/\.(map|d\.ts)$/.test(from) })
  symlinkSync(join(root, 'node_modules'), join(home, 'node_modules'), 'junction')
  cpSync(join(root, 'package.json'), join(home, 'package.json'))
  setNodeProgram(dist, nodeModule)
  writeFileSync(join(dist, 'serve.js'), "export { serve } from './cli/serve/serve.js'\n")
  return dist
}

/**
 * Patches a copy of the build. The module at `url` exports `plants(argument)`, which returns, for each module
 * and each name in it, a function that derives the replacement from the original:
 *
 *     {
 *       'core/versions/merge.js': { merge: (merge) => (...all) => merge(...all) },
 *       'runtime/commit/journal.js': { 'Journal.pump': … },
 *     }
 *
 * A name refers to a top-level function or class, exported or not, or to a method. All callers reach the
 * replacement, including those in the same module. Each thread calls `plants` again, so `argument` must be
 * JSON. A copy can be patched only once.
 */
export async function plant(dist, url, argument) {
  const { plants } = await import(url)
  const planted = join(dist, 'planted.js')
  writeFileSync(
    planted,
    `import { plants } from ${JSON.stringify(url)}
const all = plants(${JSON.stringify(argument)})
export const planted = (file, name, original) => all[file][name](original)\n`,
  )
  for (const [file, replacements] of Object.entries(plants(argument))) {
    const path = join(dist, file)
    const code = readFileSync(path, 'utf8')
    let first = `import { planted as $planted } from ${JSON.stringify(pathToFileURL(planted).href)};`
    let last = ''
    for (const name of Object.keys(replacements)) {
      const kind = kindOf(code, name)
      if (kind === undefined) throw new Error(`${file} has no function ${name}: give its new name`)
      const place = name.replace('.', '.prototype.')
      const line = ` ${place} = $planted(${JSON.stringify(file)}, ${JSON.stringify(name)}, ${place});`
      // A function is hoisted, but a class exists only after its module has run. The additions share a line
      // with existing code, so that line numbers do not change.
      if (kind === 'function') first += line
      else last += line
    }
    writeFileSync(path, `${first} ${code}\n${last}\n`)
  }
}

/** Bundles the modules of a patched copy's nodes, which pays off if a test starts more than a few of them. */
export async function bundleNodes(dist) {
  const { build } = await import('rolldown')
  const file = 'node-planted.js'
  await build({
    input: join(dist, nodeModule),
    platform: 'node',
    external: (id) => !id.startsWith('.') && !isAbsolute(id),
    treeshake: false,
    output: { file: join(dist, file), format: 'esm', comments: false },
  })
  setNodeProgram(dist, file)
}

/**
 * Relies on the layout of tsc's output: top-level declarations are not indented, and class members are
 * indented by four spaces.
 */
function kindOf(code, name) {
  const [owner, method] = name.split('.')
  if (new RegExp(`^(export )?(async )?function\\*? ${name}\\(`, 'm').test(code)) return 'function'
  const [, body] = new RegExp(`^(?:export )?class ${owner} [^]*?\\{\\n([^]*?)^\\}`, 'm').exec(code) ?? []
  if (body === undefined) return undefined
  return method === undefined || new RegExp(`^ {4}(async )?${method}\\(`, 'm').test(body)
    ? 'class'
    : undefined
}
