// A lesson is one experiment from section 6 of the Dynamo paper ("Experiences & Lessons Learned"). This file
// defines a lesson and its results as plain data, which the command line, the HTML page and the pictures all
// display.

import type { Plot } from '../../monitor/charts/plot.js'

/** The unit in which a number is displayed. */
export type Unit = 'ms' | '%' | 'times' | 'nodes' | 'seconds' | 'ratio'

/** A result from the paper, paired with the local result. */
export interface Compared {
  readonly name: string
  /** Says what the result is if its name alone would mislead. An example is "median second" for a p99.9. */
  readonly qualifier?: string
  readonly unit: Unit
  /** The paper's result: a range if the paper shows a curve, and undefined if it gives no number. */
  readonly paper?: number | readonly [number, number] | undefined
  readonly ours: number
}

export function qualified(qualifier: string, results: readonly Compared[]): Compared[] {
  return results.map((result) => ({ ...result, qualifier }))
}

export interface Table {
  readonly titles: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

export interface Finding {
  /** Scripts read these results from the JSON output, so add new ones at the end. */
  readonly compared: readonly Compared[]
  readonly plots: readonly Plot[]
  readonly table?: Table
  /** The parameters of the run, so that it can be repeated. An example is "puts per second: 1,000". */
  readonly settings: Readonly<Record<string, string | number>>
  /** Whether this run confirms the paper's claim. */
  readonly holds: boolean
  /** Set if a single pause decided whether the claim was confirmed. `holds` is then false. */
  readonly isUndecided?: boolean
  /** The conclusion in words, with the relevant numbers. */
  readonly verdict: string
}

type Method = 'measured on this machine' | 'simulated' | 'computed'

/** The environment in which a lesson runs. */
export interface Laboratory {
  readonly isQuick: boolean
  readonly seed: number
  /** Stops a measurement early. */
  readonly signal: AbortSignal
  /** Returns the path of a directory that does not exist yet, on the disk to be measured. */
  directory(): string
}

export interface Lesson {
  /** A short name for the command line, such as `fig-5`. */
  readonly id: string
  /** The section of the paper. */
  readonly section: string
  readonly title: string
  readonly question: string
  readonly method: Method
  /** The approximate duration in seconds, for a quick run and for a full run. */
  readonly seconds: { readonly quick: number; readonly whole: number }
  run(laboratory: Laboratory): Promise<Finding>
}
