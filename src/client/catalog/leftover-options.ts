// Warns about a stored bucket option that the application no longer passes, if it is weaker than the default.
// The stored value still applies, so the same code would behave differently in a new directory.

import { setImmediate } from '../../runtime/threads/clock.js'
import type { Buckets } from './buckets.js'
import { fitDefaults, type Given } from './given-properties.js'

const watched = ['durability', 'ttl', 'n', 'r', 'w', 'dw'] as const
type Watched = (typeof watched)[number]

export class LeftoverOptions {
  /** The stored options at the time of the open, of the buckets that have not been checked yet. */
  private readonly unchecked: Map<string, Given>
  private readonly passed = new Map<string, Given>()

  constructor(private readonly buckets: () => Buckets) {
    this.unchecked = new Map(buckets().allGiven())
  }

  /** The check is deferred, because another module may be about to open the bucket with its options. */
  noteOptions(name: string, options: Given): void {
    if (!this.unchecked.has(name)) return
    if (!this.passed.has(name)) setImmediate(() => this.check(name)).unref()
    const defined = watched.filter((option) => options[option] !== undefined)
    const given = Object.fromEntries(defined.map((option) => [option, options[option]]))
    this.passed.set(name, { ...this.passed.get(name), ...given })
  }

  private check(name: string): void {
    const buckets = this.buckets()
    const [stored, passed] = [this.unchecked.get(name), this.passed.get(name)]
    this.unchecked.delete(name)
    this.passed.delete(name)
    if (buckets.isManaged(name)) return
    const current = buckets.inspect(name)
    const given = { ...passed, ...(current.exact && { exact: true }) }
    const fresh = { ...fitDefaults(buckets.settings.defaults, given), ...passed }
    const isLeftOver = (option: Watched) =>
      passed?.[option] === undefined && stored?.[option] === current[option]
    const weaker = watched.filter(
      (option) => isLeftOver(option) && strengthOf(option, current) < strengthOf(option, fresh),
    )
    if (weaker.length === 0) return
    const list = (of: Given) =>
      weaker.map((option) => `${option}: ${JSON.stringify(of[option]).replaceAll('"', "'")}`).join(', ')
    const reset = `call cluster.setBucket('${name}', { ${list(fresh)} }) once`
    buckets.settings.log(
      'warn',
      `bucket ${name} keeps the stored { ${list(current)} }, but in a new directory this code would get { ${list(fresh)} }. To reset it, ${reset}. To keep it, pass it to cluster.bucket()`,
    )
  }
}

export function strengthOf(option: Watched, properties: Pick<Given, Watched>): number {
  if (option === 'durability') return ['memory', 'os', 'disk'].indexOf(String(properties.durability))
  return properties[option] || (option === 'ttl' ? Number.POSITIVE_INFINITY : 0)
}
