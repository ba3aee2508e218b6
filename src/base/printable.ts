// Makes user data safe to show: keys, values and file contents can hold escape sequences, line breaks and
// characters that reorder or hide text.
//
// Invariant: the result of `printable` is one line, and a terminal interprets none of it.

/** Control characters, lone surrogates, line and paragraph separators, and bidirectional controls. */
const unsafe = /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu

const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/** Writes a character as a JSON escape sequence, so escaped JSON is still JSON with the same meaning. */
export function escapeCharacter(character: string): string {
  const escapeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
  return shortEscapes[character] ?? character.split('').map(escapeUnit).join('')
}

/** Replaces every character that a terminal could interpret with a visible escape sequence. */
export function printable(text: string): string {
  return text.replace(unsafe, escapeCharacter)
}

/** Splits a message before each frame of a stack trace. Any other line break stays inside its line. */
export function stackLines(message: string): string[] {
  return message.split(/\n(?= {4}at )/)
}
