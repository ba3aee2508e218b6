// Checks on the wording of comments, strings and documents: phrases that hide the subject, and mentions of
// files.

import { type Source, visit } from './sources.js'

/** The relative pronoun is allowed directly after these nouns, which denote people. */
const person = /(?<!(?:user|operator|engineer|reader|person|people|team)s?,? who)/
const verb =
  /(?:has|had|have|is|was|are|were|does|did|holds?|keeps?|knows?|leads?|asks?|waits?|wants?|needs?|comes?|may|shall|should)/

/** Groups of vague phrases, each with its remedy. */
const vague = [
  {
    phrases: [
      /whom?(?:so)?ever/,
      /nobody/,
      /(?:some|any|every)(?:body|one)/,
      /(?:he|they|those|the ones?) who/,
      /(?:by|for|to) whom/,
      new RegExp(/who/.source + person.source + / /.source + verb.source),
      // This matches the pronoun at the start of a sentence, but not of a question or a heading.
      /who(?<![\w,)`’"|] who)(?![^.:?¦]*[:?])/,
    ],
    remedy: 'name the part that acts (coordinator, replica, client, ...) or the person (user, operator)',
  },
  { phrases: [/the ones? (?:before|after)/], remedy: 'repeat the noun ("the previous ring")' },
  {
    phrases: [/what (?:is|was) (?:there|here)/, /what there (?:is|was)/],
    remedy: 'name the thing ("the stored versions")',
  },
].map(({ phrases, remedy }) => {
  const either = phrases.map(({ source }) => source).join('|')
  // A phrase may continue on the next line.
  return { phrase: new RegExp(`\\b(?:${either})\\b`.replaceAll(' ', '\\s+'), 'gi'), remedy }
})

export interface Found {
  /** The offset of the match in the text. */
  readonly at: number
  readonly text: string
}

export function vaguePhrasesOf(prose: string): (Found & { readonly remedy: string })[] {
  return vague.flatMap(({ phrase, remedy }) =>
    [...prose.matchAll(phrase)].map(({ index, 0: text }) => ({
      at: index,
      text: text.replace(/\s+/g, ' '),
      remedy,
    })),
  )
}

/**
 * Returns the comments of a program, and optionally its strings. Everything else is masked, so that offsets
 * are preserved.
 */
export function proseOf({ text, program }: Source, withStrings: boolean): string {
  const literals: { start: number; end: number; isText: boolean }[] = []
  visit(program, ({ type, start, end, value }) => {
    if (type === 'TemplateElement') literals.push({ start, end, isText: true })
    else if (type === 'Literal') literals.push({ start, end, isText: typeof value === 'string' })
  })
  literals.sort((a, b) => a.start - b.start)
  let prose = ''
  for (const { start, end, isText } of literals) {
    prose += commentsOf(text.slice(prose.length, start))
    prose += isText && withStrings ? text.slice(start, end) : blotted(text.slice(start, end))
  }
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
  const name = /[\w-]+(?:\.test|\.system|\.long)*/.source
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
