// A plot as plain data: what to draw, without styling or layout. The report, the documentation's figures and
// the dashboard all use this format.

export interface Axis {
  /** The axis title, with its unit in parentheses: `latency (ms)`. */
  readonly title: string
  /** Defaults to 'linear'. On the scale 'nines', the values 1, 2 and 3 are labeled 90%, 99% and 99.9%. */
  readonly scale?: 'linear' | 'log' | 'names' | 'nines'
  /** The categories for the scale 'names'. A value on that axis is an index into this list. */
  readonly names?: readonly string[]
  /** The axis range. By default it fits the values, and a linear scale includes 0. */
  readonly min?: number
  readonly max?: number
}

/** An x value and a y value. A y value of NaN leaves a gap in a line. */
export type Point = readonly [number, number]

export interface Series {
  readonly name: string
  readonly as: 'line' | 'bars' | 'points'
  readonly points: readonly Point[]
  /** The colour's palette number, 1 to 6. Defaults to the next one. Related series may share a colour. */
  readonly colour?: number
  /** True for a baseline to compare with, which is drawn thin and dotted. */
  readonly isReference?: boolean
  /** True if the y values belong to the right-hand axis. */
  readonly isRight?: boolean
}

/** A vertical line with a short label, which marks an event. */
export interface Mark {
  readonly x: number
  readonly label: string
}

export interface SeriesPlot {
  readonly type: 'series'
  /** The plot's label for screen readers. */
  readonly title: string
  readonly x: Axis
  readonly y: Axis
  /** The right-hand axis, if any series uses one. */
  readonly right?: Axis
  readonly series: readonly Series[]
  readonly marks?: readonly Mark[]
}

/** A heat map: the darker a cell, the greater its value. */
export interface GridPlot {
  readonly type: 'grid'
  readonly title: string
  readonly x: Axis & { readonly names: readonly string[] }
  readonly y: Axis & { readonly names: readonly string[] }
  /** Each cell has its indexes into the axes' names, its value and its label. */
  readonly cells: readonly {
    readonly x: number
    readonly y: number
    readonly value: number
    readonly text: string
  }[]
  /** The four thresholds at which the colour changes, in ascending order. */
  readonly steps: readonly [number, number, number, number]
}

export type Plot = SeriesPlot | GridPlot
