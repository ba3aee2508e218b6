// All lessons, in the order of the paper.

import type { Lesson } from './lesson.js'
import { figure4 } from './lessons/figure-4.js'
import { figure5 } from './lessons/figure-5.js'
import { figure6 } from './lessons/figure-6.js'
import { figure8 } from './lessons/figure-8.js'
import { quorums } from './lessons/quorums.js'
import { section63 } from './lessons/section-6-3.js'
import { section65 } from './lessons/section-6-5.js'
import { table2 } from './lessons/table-2.js'

export const lessons: readonly Lesson[] = [
  quorums,
  figure4,
  figure5,
  figure6,
  figure8,
  section63,
  table2,
  section65,
]
