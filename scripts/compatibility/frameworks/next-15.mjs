// Runs the comparison of next-rows.mjs with Next.js 15.
import { nextRows } from './next-rows.mjs'

export const name = 'Next.js 15'
export const rows = () => nextRows('next-15')
