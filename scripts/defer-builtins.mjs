// Rewrites two bundles so that a start does not load the built-in modules that it does not use.
//
// An ES import evaluates every lazy export of a built-in module. For node:fs and node:util, that loads
// streams and several parsers, which cost Node.js 24 as much CPU time as the rest of `import 'ringspun'`.

const loader =
  'const builtin = (name) => process.getBuiltinModule?.(name) ?? createRequire(process.execPath)(name);\n'

/** The entry point imports one function from each of the modules that this defers. */
function rewriteEntry(code) {
  return (loader + code)
    .replace(/^import (\{[\w, ]+\}) from ("node:fs");$/m, 'const $1 = builtin($2);')
    .replace(
      /^import \{ (\w+) \} from ("node:(?:util|v8|zlib)");$/gm,
      'const $1 = (...args) => builtin($2).$1(...args);',
    )
}

/** Only a cluster that several processes share needs these modules. */
function rewriteLibrary(code) {
  return code
    .replace(/^let node_(?:net|child_process) = .*\n/gm, '')
    .replace(/\bnode_(net|child_process)\./g, '(require("node:$1")).')
}

export function deferBuiltins(file, code) {
  if (file === 'ringspun.js') return rewriteEntry(code)
  return file === 'library.cjs' ? rewriteLibrary(code) : code
}
