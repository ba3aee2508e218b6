// Builds the series of a lesson's plots.

import type { Point, Series } from '../../monitor/charts/plot.js'

/** Removes the points with an infinite latency, which a plot cannot show. */
export function drawable(points: readonly Point[]): readonly Point[] {
  return points.filter(([, y]) => Number.isFinite(y))
}

export function line(name: string, colour: number, points: readonly Point[]): Series {
  return { name, as: 'line', colour, points: drawable(points) }
}

/** The offered load, as a reference on the right-hand axis. */
export function loadLine(points: readonly Point[]): Series {
  return { name: 'load', as: 'line', colour: 6, isRight: true, isReference: true, points }
}
