// The language of comments, texts and documents: phrases that hide which part acts, and mentions of files.

import { type Source, visit } from './sources.js'

/** The pronoun of persons is right behind one of these. */
const person = /(?<!(?:user|operator|engineer|reader|person|people|team)s?,? who)/
const verb =
  /(?:has|had|have|is|was|are|were|does|did|holds?|keeps?|knows?|leads?|asks?|waits?|wants?|needs?|comes?|may|shall|should)/

/** Phrases, each group with its remedy. */
const vague = [
  {
    phrases: [
      /whom?(?:so)?ever/,
      /nobody/,
      /(?:some|any|every)(?:body|one)/,
      /(?:he|they|those|the ones?) who/,
      /(?:by|for|to) whom/,
      new RegExp(/who/.source + person.source + / /.source + verb.source),
      // The first word of a sentence, but not of a question or a heading.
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
  // A phrase may go on in the next line.
  return { phrase: new RegExp(`\\b(?:${either})\\b`.replaceAll(' ', '\\s+'), 'gi'), remedy }
})

export interface Found {
  /** Where it begins in the text. */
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

/** The comments of a program, and its strings if asked for. All else is blotted out, so that places stay. */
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

/** Comments of code that has no literals; their marks become blanks. */
function commentsOf(code: string): string {
  let shown = ''
  for (const { index, 0: comment } of code.matchAll(/\/\/.*|\/\*[\s\S]*?\*\//g)) {
    shown += blotted(code.slice(shown.length, index))
    shown += comment.replace(/^\s*(?:\/\/|\/?\*+\/?)|\*\/$/gm, (mark) => mark.replace(/\S/g, ' '))
  }
  return shown + blotted(code.slice(shown.length))
}

/** Blanks stay: comments in successive lines are one text. */
function blotted(code: string): string {
  return code.trim() === '' ? code : '¦'.repeat(code.length)
}

/** Files that comments name, with or without folders: `put.ts`, `docs/reference/limits.md`, `src/core/ring/ring`, `client/codec`. */
export function filesNamed(comments: string, folders: readonly string[]): Found[] {
  const name = /[\w-]+(?:\.test|\.system|\.long)*/.source
  const withEnding = `(?:${name}/)*${name}\\.(?:ts|mjs|md)`
  const inFolder = `(?:src|test|bench|scripts|docs|${folders.join('|')})(?:/${name})+`
  const mention = new RegExp(`(?<![\\w./-])(?:${withEnding}|${inFolder})(?!\\.?[\\w/*])`, 'g')
  return [...comments.matchAll(mention)].map(({ index, 0: text }) => ({ at: index, text }))
}

/** Matches the paths that this name can mean. It may leave out folders and the ending: `client/codec`. */
export function pathsNamed(name: string): RegExp {
  return new RegExp(`(?:^|/)${name.replaceAll('.', '\\.').replaceAll('/', '/(?:.*/)?')}(?:[./]|$)`)
}
