// The colours of all plots, as CSS variables for light and dark pages. They also differ in lightness, and
// lines differ in their dash patterns, so that colour-blind readers can tell them apart.

/** Each colour's value for the light and the dark scheme. */
const colours: Readonly<Record<string, readonly [string, string]>> = {
  paper: ['#ffffff', '#15181d'],
  ink: ['#22262c', '#e4e7eb'],
  quiet: ['#59616b', '#a2abb6'],
  rule: ['#dde1e6', '#343a43'],
  '1': ['#0067a8', '#5fb4ee'],
  '2': ['#c74a00', '#f59a4a'],
  '3': ['#00805c', '#3ccf9e'],
  '4': ['#a3478a', '#e493cc'],
  '5': ['#7a6a00', '#e0cf52'],
  '6': ['#5b5f66', '#b3b9c1'],
  // Heat map cells must contrast with their labels, which use the `ink` colour.
  'cell-1': ['#f1f6fa', '#1b222b'],
  'cell-2': ['#d3e5f2', '#1d3449'],
  'cell-3': ['#b0d2ea', '#1f4767'],
  'cell-4': ['#8abde0', '#215a87'],
  'cell-5': ['#64a7d6', '#236da6'],
}

/** The number of colours available for series. */
export const palette = 6

export type ColourName = 'paper' | 'ink' | 'quiet' | 'rule' | number | `cell-${1 | 2 | 3 | 4 | 5}`

export function colour(name: ColourName): string {
  return `var(--chart-${name})`
}

const declarations = (scheme: 0 | 1) =>
  Object.entries(colours)
    .map(([name, values]) => `--chart-${name}:${values[scheme]}`)
    .join(';')

/** The CSS for the colours of a page or a standalone picture. It follows the reader's colour scheme. */
export const chartStyle = `:root{${declarations(0)}}
@media (prefers-color-scheme:dark){:root{${declarations(1)}}}`
