// Tests reading the password file in the encodings that editors and shells produce. An ambiguous line must
// never become a valid password.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { passwordsIn, textIn } from '../../dist/cli/connect/secret-files.js'
import { temporary } from './helpers.js'

function fileWith(contents: string | Buffer): string {
  const path = join(temporary(), 'password')
  writeFileSync(path, contents)
  return path
}

const utf16 = (text: string) => Buffer.from(text, 'utf16le')

test.each([
  ['no line ending', 'sesame', ['sesame']],
  ['two passwords with Windows line endings', 'new\r\nold\r\n', ['new', 'old']],
  ['spaces in the password', ' open sesame \n', [' open sesame ']],
  ['a UTF-8 byte order mark', '\ufeffsésame\r\n', ['sésame']],
  ['two concatenated files with byte order marks', '\ufeffnew\r\n\ufeffold\r\n', ['new', 'old']],
  ['little-endian UTF-16', utf16('\ufeffsésame\r\n'), ['sésame']],
  ['big-endian UTF-16', utf16('\ufeffsésame\r\n').swap16(), ['sésame']],
  ['lines that look empty', ' \nsesame\n\t\n\u00a0\n\u200b\n', ['sesame']],
  ['comments', '# production\n#\nsesame\n  // rotated in May\n; old\nolder\n', ['sesame', 'older']],
  ['a single password that starts with #', '#9xQ!\n', ['#9xQ!']],
])('a file with %s is read', (_, contents, passwords) => {
  expect(passwordsIn(fileWith(contents))).toEqual(passwords)
})

test.each([
  ['only a space', ' \n', /holds no password/],
  ['only a comment', '# put sesame here\n', /holds no password/],
  ['only a byte order mark', utf16('\ufeff\r\n'), /holds no password/],
  ['UTF-16 without a byte order mark', utf16('sesame\r\n'), /line 1 of .* is not plain text/],
  ['a UTF-16 line appended to UTF-8', Buffer.concat([Buffer.from('a\n'), utf16('sesame\r\n')]), /line 2 of/],
  ['Latin-1', Buffer.from('sesame\xe9\n', 'latin1'), /line 1 of .* is not plain text/],
  ['a password that may be commented out', 'new\n#sesame\n', /line 2 of .* could be a comment/],
  ['three passwords', 'sesame\nb\nc\n', /has 3 passwords/],
  ['more than a MiB', Buffer.alloc(1024 * 1024 + 1, 'a'), /has more than 1048576 bytes/],
])('a file with %s is refused without quoting it', (_, contents, reason) => {
  const read = () => passwordsIn(fileWith(contents))
  expect(read).toThrow(reason)
  expect(read).toThrow(
    expect.objectContaining({ code: 'option-invalid', message: expect.not.stringContaining('sesame') }),
  )
})

test('a certificate that PowerShell saved is decoded', () => {
  expect(textIn(fileWith(utf16('\ufeff-----BEGIN')))).toBe('-----BEGIN')
})
