// Names the source files that define what each number in src/version.ts stands for, and digests their code.
// test/tidy/formats.test.ts compares the digests with formats.json, which record-formats.mjs writes.

import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'

const src = new URL('../../src/', import.meta.url)
export const recordFile = new URL('formats.json', import.meta.url)

const definitions = {
  memoryFormat: (path, code) =>
    /^(runtime\/shared\/|storage\/buffer\/|runtime\/relay\/mailbox|core\/protocol\/(.*codec|run)|base\/limits|base\/system\/fence)/.test(
      path,
    ) ||
    (!path.startsWith('lab/') && /createSharedMemory\(|Atomics\./.test(code)),
  messageVersion: (path) =>
    /^(core\/protocol\/(?!describe|.*codec)|runtime\/relay\/(messages|portable)|client\/attach\/handle|processes\/(greeting|socket-port))/.test(
      path,
    ),
  clientProtocol: (path) =>
    [
      /^(transactions|adapters\/bullmq-queue)\//,
      /^client\/(lock\/(lease|acquisition)|cache\/(entry|entries|key-space|key-load|outcome)\.|values\/|internal-buckets)/,
      /^(core\/versions\/(lock-version|object-layout|object-codec)|base\/internal-key|processes\/client-marks)/,
      /^runtime\/(snapshot-keeper|shared\/(invalidations|cache-options))/,
    ].some((pattern) => pattern.test(path)),
}

export function readSources() {
  const paths = readdirSync(src, { recursive: true }).map((path) => path.replaceAll('\\', '/'))
  const read = (path) => [path, readFileSync(new URL(path, src), 'utf8')]
  return new Map(
    paths
      .filter((path) => path.endsWith('.ts'))
      .sort()
      .map(read),
  )
}

/** Comments, imports and indentation do not count. */
function digestOf(source) {
  const code = source
    .replace(/^\s*(\/\/.*|\/\*[\s\S]*?\*\/)|^import [^']*'.*/gm, '')
    .replace(/\s*\n\s*/g, '\n')
  return createHash('sha256').update(code.trim()).digest('hex').slice(0, 12)
}

export function formatsOf(sources) {
  const formats = Object.entries(definitions).map(([name, defines]) => {
    const number = Number(new RegExp(`${name}: (\\d+)`).exec(sources.get('version.ts'))[1])
    const files = [...sources].filter(([path, code]) => defines(path, code))
    return [name, { number, files: Object.fromEntries(files.map(([path, code]) => [path, digestOf(code)])) }]
  })
  return Object.fromEntries(formats)
}

export function recordedFormats() {
  return JSON.parse(readFileSync(recordFile, 'utf8'))
}

/** Returns the files that have changed although their number was not raised. */
export function unannouncedChanges(current, recorded) {
  return Object.entries(recorded).flatMap(([name, { number, files }]) => {
    if (current[name].number > number) return []
    const paths = Object.keys({ ...files, ...current[name].files })
    return paths.filter((path) => files[path] !== current[name].files[path]).map((path) => ({ name, path }))
  })
}
