// Runs a load that lasts for a fraction of a second. On a busy machine, that time can pass before the client
// thread sends its first operation.

import { type LoadOptions, type LoadReport, runLoad } from '../../../dist/lab/load/index.js'

/** Doubles the duration until an operation is sent. A report with any other problem is returned as it is. */
export async function runShort(options: LoadOptions & { readonly seconds: number }): Promise<LoadReport> {
  const report = await runLoad(options)
  const isEmpty = report.operations === 0 && report.problems.join() === 'no operation succeeded'
  return isEmpty ? runShort({ ...options, seconds: 2 * options.seconds }) : report
}
