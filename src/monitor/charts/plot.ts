// A plot as plain data: what is drawn, without colours and places. The report, the pictures of the documentation and the live page
// draw the same data.

export interface Axis {
  /** With its unit in brackets: `latency (ms)`. */
  readonly title: string
  /** Default 'linear'. */
  readonly scale?: 'linear' | 'log' | 'names'
  /** The names of the scale 'names': a value is the index of one of them. */
  readonly names?: readonly string[]
  /** Default: what the values need; a linear scale includes 0. */
  readonly min?: number
  readonly max?: number
}

/** x and y. */
export type Point = readonly [number, number]

export interface Series {
  readonly name: string
  readonly as: 'line' | 'bars' | 'points'
  readonly points: readonly Point[]
  /** Which colour of the palette, from 1 to 6. Default: the next one. Series that belong together may share one. */
  readonly colour?: number
  /** Drawn thin and dotted: what ours is compared with. */
  readonly isReference?: boolean
  /** True: its y values belong to the axis on the right. */
  readonly isRight?: boolean
}

export interface SeriesPlot {
  readonly type: 'series'
  /** Names the plot to readers that cannot see it. */
  readonly title: string
  readonly x: Axis
  readonly y: Axis
  /** The axis on the right, if series have one. */
  readonly right?: Axis
  readonly series: readonly Series[]
}

/** A grid of numbers: the darker a cell, the greater its value. */
export interface GridPlot {
  readonly type: 'grid'
  readonly title: string
  readonly x: Axis & { readonly names: readonly string[] }
  readonly y: Axis & { readonly names: readonly string[] }
  /** Indexes of the names, the value, and its text. */
  readonly cells: readonly {
    readonly x: number
    readonly y: number
    readonly value: number
    readonly text: string
  }[]
  /** The four values at which the colour changes, ascending. */
  readonly steps: readonly [number, number, number, number]
}

export type Plot = SeriesPlot | GridPlot
