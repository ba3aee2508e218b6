// Judges the reads of a run. Each key's value is its version at the origin, which grows with every change.
//
// Invariant: time advances only while the event loop runs, so a busy machine cannot exceed the bound.

const tickMs = 50

export class History {
  time = 0
  /** The removals that have returned successfully. */
  removals = []
  /** The reads that returned a version older than a removal that had returned before they began. */
  oldReads = []
  reads = 0

  constructor() {
    let last = performance.now()
    this.timer = setInterval(() => {
      this.time += Math.min(performance.now() - last, 2 * tickMs)
      last = performance.now()
    }, tickMs)
  }

  /** `versions` maps keys to their new versions. `shard` is where Redis has stored the removal. */
  removed(host, method, versions, shard) {
    this.removals.push({ host, method, versions, shard, at: this.time, isLost: false })
  }

  /** Starts a read, and returns a function that takes its result. */
  read(host, key) {
    const [at, known] = [this.time, this.removals.length]
    return (version) => {
      this.reads++
      const missed = this.removals.slice(0, known).filter(({ versions }) => versions.get(key) > version)
      for (const removal of missed) this.oldReads.push({ host, key, version, removal, ms: at - removal.at })
    }
  }

  /** Exempts the removals that a replaced primary has acknowledged since `from`. Redis discards them. */
  exempt(shard, from) {
    for (const removal of this.removals) removal.isLost ||= removal.shard === shard && removal.at >= from
  }

  /** Returns the violations since the last call. The host that removed a value may never serve it again. */
  judge(boundMs) {
    const reads = this.oldReads.splice(0).filter(({ removal }) => !removal.isLost)
    const violations = new Map()
    for (const { host, key, version, removal, ms } of reads) {
      if (ms <= boundMs && host !== removal.host) continue
      const text = `${host.name} served version ${version} of ${key} ${Math.round(ms)} ms after ${removal.method} on ${removal.host.name}`
      violations.set(`${host.name} ${key}`, text)
    }
    return {
      violations: [...violations.values()],
      oldestMs: reads.reduce((max, { ms }) => Math.max(max, ms), 0),
    }
  }

  close() {
    clearInterval(this.timer)
  }
}
