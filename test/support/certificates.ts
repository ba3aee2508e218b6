// Creates certificates for TLS tests with openssl, in a directory that is removed after the test. Those tests
// are skipped if openssl is missing.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'

export const hasOpenssl = spawnSync('openssl', ['version']).status === 0

const keyOptions = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes']

export class Authority {
  readonly folder = mkdtempSync(join(tmpdir(), 'ringspun-tls-'))

  constructor() {
    onTestFinished(() => rmSync(this.folder, { recursive: true, force: true }))
    this.openssl('req', '-x509', ...keyOptions, ...this.files('ca'), '-days', '2', '-subj', '/CN=tests')
  }

  private openssl(...args: readonly string[]): void {
    execFileSync('openssl', args, { cwd: this.folder, stdio: 'pipe' })
  }

  private files(name: string): string[] {
    return ['-keyout', `${name}.key`, '-out', `${name}.pem`]
  }

  /** Creates NAME.pem and NAME.key for these hosts. */
  sign(name: string, hosts = 'DNS:ringspun.test,IP:127.0.0.1'): { cert: string; key: string } {
    this.openssl(
      'req',
      ...keyOptions,
      '-keyout',
      `${name}.key`,
      '-out',
      `${name}.csr`,
      '-subj',
      `/CN=${name}`,
    )
    writeFileSync(join(this.folder, `${name}.ext`), `subjectAltName=${hosts}\n`)
    const request = ['-in', `${name}.csr`, '-extfile', `${name}.ext`, '-out', `${name}.pem`]
    const authority = ['-CA', 'ca.pem', '-CAkey', 'ca.key', '-CAcreateserial']
    this.openssl('x509', '-req', ...request, ...authority, '-days', '2')
    return { cert: this.path(`${name}.pem`), key: this.path(`${name}.key`) }
  }

  path(file: string): string {
    return join(this.folder, file)
  }

  /** Reads a file in the form that `TlsIdentity` takes. */
  pem(file: string): { name: string; text: string } {
    return { name: file, text: readFileSync(this.path(file), 'utf8') }
  }
}
