// Exports the plots as pictures for documents. Each is a small SVG file that follows the reader's color
// scheme.

import { drawPicture } from '../../monitor/charts/charts.js'
import type { PaperReport } from './run-lessons.js'

const size = { width: 640, height: 320 }

interface Picture {
  /** The lesson's id, with a number appended from the second plot on: `fig-5`, `fig-5-2`. */
  readonly name: string
  readonly svg: string
}

export function pictures({ lessons }: PaperReport): readonly Picture[] {
  return lessons.flatMap(({ id, finding }) =>
    (finding?.plots ?? []).map((plot, at) => ({
      name: at === 0 ? id : `${id}-${at + 1}`,
      svg: drawPicture(plot, size),
    })),
  )
}
