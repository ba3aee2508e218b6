// Metrics in Prometheus' text format 0.0.4.

export type Labels = Readonly<Record<string, string | number>>

export interface Sample {
  readonly labels?: Labels
  readonly value: number
}

export interface HistogramSample {
  readonly labels?: Labels
  /** The number of observations up to each `limit`, in ascending order. The last limit is infinite. */
  readonly buckets: readonly { readonly limit: number; readonly count: number }[]
  readonly sum: number
}

export type Family = { readonly name: string; readonly help: string } & (
  | { readonly type: 'counter' | 'gauge'; readonly samples: readonly Sample[] }
  | { readonly type: 'histogram'; readonly samples: readonly HistogramSample[] }
)

export const expositionType = 'text/plain; version=0.0.4; charset=utf-8'

export function exposition(families: readonly Family[]): string {
  const lines: string[] = []
  for (const family of families) {
    const { name, type, help } = family
    lines.push(`# HELP ${name} ${escaped(help)}`, `# TYPE ${name} ${type}`)
    if (family.type === 'histogram')
      for (const sample of family.samples) lines.push(...histogram(name, sample))
    else for (const { labels, value } of family.samples) lines.push(line(name, labels, value))
  }
  return `${lines.join('\n')}\n`
}

function histogram(name: string, { labels, buckets, sum }: HistogramSample): string[] {
  const all = buckets.at(-1)?.count ?? 0
  return [
    ...buckets.map(({ limit, count }) => line(`${name}_bucket`, { ...labels, le: number(limit) }, count)),
    line(`${name}_sum`, labels, sum),
    line(`${name}_count`, labels, all),
  ]
}

function line(name: string, labels: Labels = {}, value: number): string {
  const pairs = Object.entries(labels).map(
    ([label, text]) => `${label}="${escaped(String(text)).replaceAll('"', '\\"')}"`,
  )
  return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${number(value)}`
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
}

function number(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return '+Inf'
  return value === Number.NEGATIVE_INFINITY ? '-Inf' : String(value)
}
