// The routes that `next build` has prerendered. A server may be unable to render them, so they are read from
// the build's files whenever the bucket does not have them.
//
// Invariant: a route that was regenerated or revalidated never reverts to its built version. A bucket can
// lose any entry, so both events are also recorded in files, which the next build deletes.
//
// The files are bounded by the build. A tag of a built version gets a file of its own, because that version
// must never expire by mistake. All other tags share one table, whose errors cost only a regeneration.

import { createHash } from 'node:crypto'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { attempt } from '../base/system/attempt.js'
import { readFiles } from '../base/system/read-files.js'
import { removeFile, replaceFile } from '../base/system/replace-file.js'
import { deserialize, serialize } from '../base/system/serialization.js'
import { mayBeTouched, touchName } from '../base/system/timestamp-file.js'
import type { Millis } from '../base/units.js'
import { expiresMax } from '../client/bucket/change.js'
import { within } from '../runtime/threads/within.js'
import { warnOnce } from './adapter-bucket.js'
import { nextTime } from './revalidated-tags.js'

// biome-ignore lint/suspicious/noExplicitAny: Next.js does not export the types of these values.
type Any = any

/** How long a revalidation waits for the built tags. That limits the provisional files of a burst. */
const builtTagsWaitMs: Millis = 250

export class NextBuild {
  /** The ID of the build that this server runs, or '' in `next dev`. */
  readonly id: string
  private readonly manifest: Any
  /** The routes whose latest version this thread could not save. */
  private readonly unsaved = new Set<string>()
  /** The tags of the built versions. Undefined until they have been read, or if that has failed. */
  private builtTags: ReadonlySet<string> | undefined
  private readingTags: Promise<void> | undefined

  /** `server` holds the options that Next.js passes to a cache handler. */
  constructor(private readonly server: Any) {
    this.id = this.readId()
    this.manifest = this.parse('prerender-manifest.json', JSON.parse)
  }

  private parse<R>(name: string, parse: (text: string) => R): R | undefined {
    const { fs, serverDistDir } = this.server
    return attempt(() => parse(fs.readFileSync(`${serverDistDir}/../${name}`, 'utf8')))
  }

  private readId(): string {
    return this.parse('BUILD_ID', (text) => text.trim()) ?? ''
  }

  /** False once the next build has replaced the files, which may happen while the server runs. */
  get isCurrent(): boolean {
    return this.manifest !== undefined && this.id !== '' && this.readId() === this.id
  }

  hasRoute(key: string): boolean {
    const path = pathOf(key)
    return (this.manifest?.routes[path] ?? this.manifest?.dynamicRoutes[path]) !== undefined
  }

  /** Whether the route was prerendered with `dynamicParams = false`. */
  hasFixedParams(key: string): boolean {
    return this.manifest?.dynamicRoutes[this.manifest.routes[pathOf(key)]?.srcRoute]?.fallback === false
  }

  /** Uses the reader of Next.js, because the layout of the files differs between its versions. */
  async readBuilt(key: string, context: Any): Promise<Any> {
    const load = createRequire(resolve(this.server.serverDistDir))
    const { default: Reader } = load('next/dist/server/lib/incremental-cache/file-system-cache.js')
    // The reader hides a route that is older than a revalidation of its tags, but the handler decides that.
    let lastModified = 0
    const stat = async (file: string) => {
      lastModified = (await this.server.fs.stat(file)).mtime.getTime()
      return { mtime: new Date(expiresMax) }
    }
    const reader = new Reader({ ...this.server, fs: { ...this.server.fs, stat }, flushToDisk: false })
    const built = await reader.get(key, context)
    return built && this.isCurrent
      ? { ...built, lastModified: lastModified || built.lastModified }
      : undefined
  }

  isRegenerated(key: string): boolean {
    return this.unsaved.has(key) || this.server.fs.existsSync(this.fileOf('route', key))
  }

  async readRegenerated(key: string): Promise<Any> {
    if (this.unsaved.has(key)) return undefined
    return deserialize(await this.server.fs.readFile(this.fileOf('route', key)))
  }

  saveRegenerated(key: string, entry: object): void {
    if (this.save(() => replaceFile(this.fileOf('route', key), serialize(entry)))) this.unsaved.delete(key)
    else this.unsaved.add(key)
  }

  /**
   * Writes the files before it returns. Until the built tags are known, every tag gets a provisional file.
   */
  async saveRevalidated(tag: string): Promise<void> {
    const file = this.fileOf('tag', tag)
    const isSaved = this.save(() => {
      if (this.mayBeBuilt(tag)) replaceFile(file, String(nextTime()))
      touchName(this.tagTable, tag, nextTime)
    })
    if (!isSaved || this.builtTags !== undefined) return
    const removed = this.readTags().then(() => {
      if (!this.mayBeBuilt(tag)) attempt(() => removeFile(file))
    })
    await within(removed, { ms: builtTagsWaitMs })
  }

  async isRevalidated(tags: readonly string[], since: Millis): Promise<boolean> {
    if (tags.some((tag) => this.hasNewerFile(tag, since))) return true
    const suspects = tags.filter((tag) => mayBeTouched(this.tagTable, tag, since))
    if (suspects.length > 0) await this.readTags()
    return suspects.some((tag) => this.builtTags?.has(tag) !== true)
  }

  private mayBeBuilt(tag: string): boolean {
    return this.builtTags?.has(tag) ?? true
  }

  private readTags(): Promise<void> {
    this.readingTags ??= readBuiltTags(this.server.serverDistDir).then(
      (tags) => {
        this.builtTags = tags
      },
      (error) =>
        warnOnce('nextIncrementalCacheHandler', error, 'could not read the tags of prerendered routes'),
    )
    return this.readingTags
  }

  private get tagTable(): string {
    return this.fileOf('tags', '')
  }

  private hasNewerFile(tag: string, since: Millis): boolean {
    const file = this.fileOf('tag', tag)
    const { fs } = this.server
    // A power failure can leave the file empty.
    return fs.existsSync(file) && (Number(fs.readFileSync(file, 'utf8')) || nextTime()) > since
  }

  private fileOf(kind: string, name: string): string {
    const hash = createHash('sha256').update(`${this.id}:${name}`).digest('hex')
    return `${this.server.serverDistDir}/ringspun/${kind}-${hash}`
  }

  /** Returns false if the file was not written. */
  private save(write: () => void): boolean {
    if (this.server.flushToDisk === false || !this.isCurrent) return false
    try {
      write()
      return true
    } catch (error) {
      warnOnce('nextIncrementalCacheHandler', error, 'could not record that a prerendered route is outdated')
      return false
    }
  }
}

/** Returns the tags in the headers of a rendered route. */
export function tagsInHeaders(headers: Any): string[] {
  const header = headers?.['x-next-cache-tags']
  return typeof header === 'string' ? header.split(',') : []
}

/** Each built route has a `.meta` file with its headers, whose place differs between versions of Next.js. */
async function readBuiltTags(folder: string): Promise<ReadonlySet<string>> {
  const tags = new Set<string>()
  await readFiles(folder, '.meta', (text) => {
    for (const tag of tagsInHeaders(attempt(() => JSON.parse(text).headers))) tags.add(tag)
  })
  return tags
}

/** Converts a cache key, such as `/index` or `/route-cache/APP_PAGE/hash/$/about`, to the route's path. */
function pathOf(key: string): string {
  return key.replace(/^\/route-cache\/.*?\/\$(?=\/)/, '').replace(/^\/index(\/|$)/, '/')
}
