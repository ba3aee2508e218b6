// The TLS certificate and key of this process, and the CA whose client certificates it accepts. All ports of
// a process share one identity, which can be renewed while they are open.
//
// Invariant: files that do not match each other are refused as a whole, and the identity stays unchanged.

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { createSecureContext, type Server, type TlsOptions } from 'node:tls'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'

/** A PEM string. `name` is the file or option that it came from, for error messages. */
export interface Pem {
  readonly text: string
  readonly name: string
}

export interface TlsFiles {
  /** The certificate, followed by any intermediate certificates. */
  readonly cert: Pem
  readonly key: Pem
  /** If a CA is given, every client must present a certificate signed by it. */
  readonly ca?: Pem | undefined
}

export class TlsIdentity {
  private certificate: X509Certificate
  private readonly servers: Server[] = []

  /** Throws `option-invalid` for files that cannot be used. */
  constructor(private files: TlsFiles) {
    this.certificate = check(files)
  }

  /** The options for `createServer` of node:tls and node:https. */
  get options(): TlsOptions {
    const { cert, key, ca } = this.files
    return {
      cert: cert.text,
      key: key.text,
      ...(ca !== undefined && { ca: ca.text, requestCert: true, rejectUnauthorized: true }),
    }
  }

  get needsClientCertificates(): boolean {
    return this.files.ca !== undefined
  }

  /** Registers a server, so that its new connections use the renewed identity after each `renew`. */
  follow(server: Server): void {
    this.servers.push(server)
  }

  /** Replaces the files, without affecting open connections. Throws `option-invalid` for unusable files. */
  renew(files: TlsFiles): void {
    this.certificate = check(files)
    this.files = files
    for (const server of this.servers) server.setSecureContext(this.options)
  }

  /** Whether the certificate is valid for this host name. If so, a browser using the name has verified it. */
  covers(host: string): boolean {
    const { certificate } = this
    return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined
  }

  /** Returns why clients would reject the certificate at this time, or undefined if it is valid. */
  problem(now: Millis): string | undefined {
    const { validFrom, validTo } = this.certificate
    const { name } = this.files.cert
    if (Date.parse(validTo) < now) return `the certificate in ${name} has expired: ${validTo}`
    if (Date.parse(validFrom) > now) return `the certificate in ${name} is not valid before ${validFrom}`
    return undefined
  }
}

function refuse(reason: string, cause?: unknown): never {
  throw new RingspunError('option-invalid', reason, {}, cause)
}

function check(files: TlsFiles): X509Certificate {
  const { cert, key, ca } = files
  const certificate = certificateIn(cert)
  if (!certificate.checkPrivateKey(keyIn(key))) {
    refuse(`the key in ${key.name} does not belong to the certificate in ${cert.name}`)
  }
  if (ca !== undefined) certificateIn(ca)
  try {
    createSecureContext({ cert: cert.text, key: key.text, ...(ca !== undefined && { ca: ca.text }) })
  } catch (error) {
    refuse(`TLS cannot use ${cert.name} with ${key.name}: ${(error as Error).message}`, error)
  }
  return certificate
}

function certificateIn({ text, name }: Pem): X509Certificate {
  try {
    return new X509Certificate(text)
  } catch (error) {
    return refuse(`${name} holds no certificate in PEM form`, error)
  }
}

function keyIn({ text, name }: Pem): KeyObject {
  try {
    return createPrivateKey(text)
  } catch (error) {
    const isLocked = (error as NodeJS.ErrnoException).code === 'ERR_MISSING_PASSPHRASE'
    return refuse(
      isLocked
        ? `the key in ${name} has a passphrase: store it without one`
        : `${name} holds no private key in PEM form`,
      error,
    )
  }
}
