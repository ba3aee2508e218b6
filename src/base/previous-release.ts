// Everything that exists only so that processes of the previous release, 0.9.0, can share a cluster with this
// one (docs/internals/releases.md). The next release raises `oldestMessageVersion`, and deletes the other
// exports together with the branches that use them.
//
// Invariant: no other file tests for the previous release, and no code serves an older one.

/** The `messageVersion` of the previous release. A peer with a lower one is refused. */
export const oldestMessageVersion = 21

/** Every supported release has these abilities, but the previous one uses them only if they are announced. */
export const abilities = {
  relayStart: { checksLeases: true },
  forbidStoring: { canFence: true },
  follow: { readsEffects: true },
  operate: { takesCommands: true },
} as const

/**
 * Such a holder knows no drafts. It gives a new bucket its own defaults, with siblings, and does not announce
 * a bucket without options. It also reports every cleared namespace under the namespace's `foldedSlot`.
 */
export function isPreviousHolder(settings: { readonly passed?: object }): boolean {
  return settings.passed === undefined
}

/** Such a client uses the holder's defaults, with siblings, from the moment that it opens a bucket. */
export function isPreviousClient(setBucket: { readonly defaults?: object | undefined }): boolean {
  return setBucket.defaults === undefined
}

/** Such a client writes to a bucket with options without notice, so that bucket cannot stay a draft. */
export function mayBePreviousClient(route: string): boolean {
  return route === 'portable'
}

/** Such a holder reports 'siblings' even if no process has chosen that mode. */
export function mayBePreviousDefault(conflicts: string | undefined): boolean {
  return conflicts === 'siblings'
}
