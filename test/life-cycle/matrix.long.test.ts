// The whole life-cycle matrix (matrix.ts).

import { defineMatrix } from './matrix.js'

defineMatrix()
