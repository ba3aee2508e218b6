// A seeded sample of the life-cycle matrix (matrix.ts), with one event in each mode.

import { defineMatrix } from './matrix.js'

defineMatrix(1)
