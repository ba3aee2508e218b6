// Extracts the comments of a source file, and finds the files that they mention.

import { type Node, type Source, visit } from './sources.js'

export interface Found {
  /** The offset of the match in the text. */
  readonly at: number
  readonly text: string
}

/** Returns the comments of a program. Everything else is masked, so that offsets are preserved. */
export function proseOf({ text, program }: Source): string {
  const literals: Node[] = []
  visit(program, (node) => {
    if (node.type === 'TemplateElement' || node.type === 'Literal') literals.push(node)
  })
  literals.sort((a, b) => a.start - b.start)
  let prose = ''
  for (const { start, end } of literals)
    prose += commentsOf(text.slice(prose.length, start)) + blotted(text.slice(start, end))
  return prose + commentsOf(text.slice(prose.length))
}

/** Extracts the comments from code that has no literals, and replaces their markers with spaces. */
function commentsOf(code: string): string {
  let shown = ''
  for (const { index, 0: comment } of code.matchAll(/\/\/.*|\/\*[\s\S]*?\*\//g)) {
    shown += blotted(code.slice(shown.length, index))
    shown += comment.replace(/^\s*(?:\/\/|\/?\*+\/?)|\*\/$/gm, (mark) => mark.replace(/\S/g, ' '))
  }
  return shown + blotted(code.slice(shown.length))
}

/** Masks code. Pure whitespace is kept, so that comments on consecutive lines form one text. */
function blotted(code: string): string {
  return code.trim() === '' ? code : '¦'.repeat(code.length)
}

/**
 * Finds the files that comments mention, with or without folders: `put.ts`, `docs/reference/limits.md`,
 * `src/core/ring/ring`, `client/codec`.
 */
export function filesNamed(comments: string, folders: readonly string[]): Found[] {
  const name = /[\w-]+(?:\.test|\.slow|\.smoke|\.system|\.long)*/.source
  const withEnding = `(?:${name}/)*${name}\\.(?:ts|mjs|md)`
  const inFolder = `(?:src|test|bench|scripts|docs|${folders.join('|')})(?:/${name})+`
  const mention = new RegExp(`(?<![\\w./-])(?:${withEnding}|${inFolder})(?!\\.?[\\w/*])`, 'g')
  return [...comments.matchAll(mention)].map(({ index, 0: text }) => ({ at: index, text }))
}

/**
 * Returns a pattern for the paths that a name can refer to. The name may omit folders and the extension, as
 * in `client/codec`.
 */
export function pathsNamed(name: string): RegExp {
  return new RegExp(`(?:^|/)${name.replaceAll('.', '\\.').replaceAll('/', '/(?:.*/)?')}(?:[./]|$)`)
}
