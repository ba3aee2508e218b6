// Runs the comparison of next-rows.mjs with Next.js 16.
import { nextRows } from './next-rows.mjs'

export const name = 'Next.js 16'
export const rows = () => nextRows('next')
