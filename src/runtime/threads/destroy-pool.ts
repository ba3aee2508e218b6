// Ends a thread pool. Piscina never releases its async resource, which Jest then reports as an open handle.

import type { Piscina } from 'piscina'

export async function destroyPool(pool: Piscina): Promise<void> {
  await pool.destroy()
  pool.emitDestroy()
}
