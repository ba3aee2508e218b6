// Loads the password file and the TLS files of `ringspun serve`. They are reloaded when they change, so a
// certificate can be renewed without a restart.
//
// Invariant: an unusable file fails the command at startup. If a file becomes unusable later, the error is
// logged and the previous settings stay in effect.

import { statSync } from 'node:fs'
import { attempt } from '../../base/system/attempt.js'
import type { Millis } from '../../base/units.js'
import { Passwords } from '../../server/passwords.js'
import { type Pem, type TlsFiles, TlsIdentity } from '../../server/tls-identity.js'
import { passwordsIn, textIn } from '../connect/secret-files.js'
import { type Arguments, type Option, UsageError } from '../terminal/arguments.js'

export const accessOptions: readonly Option[] = [
  {
    name: 'password-file',
    value: 'FILE',
    help: 'require the password in FILE; a second line adds another, for rotation',
  },
  { name: 'tls-cert', value: 'FILE', help: 'PEM certificate; the Redis and HTTP ports then accept only TLS' },
  { name: 'tls-key', value: 'FILE', help: 'PEM private key for --tls-cert' },
  { name: 'tls-ca', value: 'FILE', help: 'require client certificates signed by this CA' },
]

type Log = (level: 'info' | 'warn' | 'error', text: string) => void

export interface Access {
  readonly passwords: Passwords | undefined
  readonly tls: TlsIdentity | undefined
}

const pollEveryMs: Millis = 5_000

/** Without any of these options, protection.ts decides who has access. */
export function readAccess(given: Arguments, log: Log): Access {
  const path = (name: string) => (given[name] === undefined ? undefined : String(given[name]))
  const [passwordFile, cert, key, ca] = ['password-file', 'tls-cert', 'tls-key', 'tls-ca'].map(path)
  if ((cert === undefined) !== (key === undefined)) {
    throw new UsageError('--tls-cert and --tls-key must be used together')
  }
  if (ca !== undefined && cert === undefined) throw new UsageError('--tls-ca needs --tls-cert and --tls-key')
  return {
    passwords: passwordFile === undefined ? undefined : readPasswords(passwordFile, log),
    tls: cert === undefined || key === undefined ? undefined : readIdentity(cert, key, ca, log),
  }
}

function readPasswords(path: string, log: Log): Passwords {
  watchFiles([path], log, () => passwords.replace(passwordsIn(path)))
  const passwords = new Passwords(passwordsIn(path))
  warnIfWorldReadable(path, log)
  return passwords
}

function readIdentity(cert: string, key: string, ca: string | undefined, log: Log): TlsIdentity {
  const files = (): TlsFiles => ({
    cert: pemIn(cert),
    key: pemIn(key),
    ca: ca === undefined ? undefined : pemIn(ca),
  })
  const warnIfRefused = () => {
    const problem = tls.problem(Date.now())
    if (problem !== undefined) log('warn', `${problem}: clients will reject it`)
  }
  watchFiles(ca === undefined ? [cert, key] : [cert, key, ca], log, () => {
    tls.renew(files())
    warnIfRefused()
  })
  const tls = new TlsIdentity(files())
  warnIfRefused()
  warnIfWorldReadable(key, log)
  return tls
}

function pemIn(path: string): Pem {
  return { name: path, text: textIn(path) }
}

function warnIfWorldReadable(path: string, log: Log): void {
  const found = statSync(path)
  if (!found.isFile() || process.platform === 'win32' || (found.mode & 0o004) === 0) return
  log('warn', `every user of this machine can read ${path}: chmod 600 ${path}`)
}

/** Calls `reload` whenever one of the files changes. To miss no change, call this before the first read. */
function watchFiles(paths: readonly string[], log: Log, reload: () => void): void {
  let known = paths.map(fingerprintOf)
  const poll = () => {
    const current = paths.map(fingerprintOf)
    if (current.every((fingerprint, at) => fingerprint === known[at])) return
    known = current
    const names = paths.join(', ')
    try {
      reload()
      log('info', `reloaded after a change: ${names}`)
    } catch (error) {
      log(
        'error',
        `cannot reload ${names}, so the previous settings stay in effect: ${(error as Error).message}`,
      )
    }
  }
  setInterval(poll, pollEveryMs).unref()
}

/** Returns a string that changes with the file. It is constant for a pipe, which can be read only once. */
function fingerprintOf(path: string): string {
  const found = attempt(() => statSync(path))
  return found?.isFile() ? `${found.ino} ${found.mtimeMs} ${found.size}` : ''
}
