// The names of results, settings, series and columns in the output of `ringspun paper --json`.
//
// Invariant: scripts select data by these names, so they never change. When a label is reworded for display,
// this table maps it to the name that was released.

const jsonNames: ReadonlyMap<string, string> = new Map([
  ['write p99.9 / write mean', 'p99.9 of writes over their mean'],
  ['write mean / read mean', 'mean of writes over mean of reads'],
  ['requests per second', 'requests a second'],
  ['length of a day', 'a day takes'],
  ['p99.9, write-through, 2007 disk', 'p99.9, written through, disk of 2007'],
  ['p99.9, buffered, 2007 disk', 'p99.9, buffered, disk of 2007'],
  ['p99.9, write-through, this disk', 'p99.9, written through, this disk'],
  ['speedup, 2007 disk', 'gain, disk of 2007'],
  ['speedup, this disk', 'gain, this disk'],
  ['write-through, 2007 disk', 'written through, disk of 2007'],
  ['buffered, 2007 disk', 'buffered, disk of 2007'],
  ['write-through, this disk', 'written through, this disk'],
  ['puts per second', 'puts a second'],
  ['write-through', 'written through'],
  ['2007 disk', 'disk of 2007'],
  ['requests per half hour at the peak', 'requests in half an hour at the peak'],
  ['requests per popular key', 'requests a popular key'],
  ['random tokens per node', 'random tokens a node'],
  ['1: random tokens, 128 per node', '1: random tokens, 128 a node'],
  ['2: equal partitions, 128 random tokens per node', '2: equal partitions, 128 random tokens a node'],
  ['3: equal partitions, Q/S per node', '3: equal partitions, as many a node'],
  ['tokens per node', 'tokens a node'],
  ['stale reads after 0 ms, 1 ms (%)', 'stale reads at once, after 1 ms (%)'],
  ['reads that find two or more (no bar means none)', 'reads that find two or more; without a bar: none'],
  ['concurrent robots per cart', 'robots that write one cart at once'],
  ['nodes killed', 'nodes that died'],
  [
    'p99.9 during / before the rebuild, with control',
    'p99.9 during the rebuild over that before, controlled',
  ],
  ['p99.9 during / before the rebuild, without control', 'the same without control'],
  ['time to rebuild with control', 'time to rebuild, controlled'],
  ['reads or writes per second', 'reads or writes a second'],
])

function jsonNameOf(label: string): string {
  return (jsonNames.get(label) ?? label)
    .replace(/^stale reads with the worst setting,/, 'the most of all settings,')
    .replace(
      /^nodes \(of (\d+)\) that may be down for reads, writes$/,
      'of $1 nodes down: reads, writes go on',
    )
}

/** Returns a copy of a report, or of a part of one, in which each label is replaced by its name in JSON. */
export function withJsonNames(data: unknown): unknown {
  if (typeof data === 'string') return jsonNameOf(data)
  if (typeof data !== 'object' || data === null) return data
  if (Array.isArray(data)) return data.map(withJsonNames)
  return Object.fromEntries(Object.entries(data).map(([key, part]) => [jsonNameOf(key), withJsonNames(part)]))
}
