// Starts the threads of the measuring tools. Their number is fixed, and their event loops keep running.

import { Piscina } from 'piscina'

/** `name` is the function of the module that a task runs by default. */
export function startThreads(module: URL, name: string, count: number): Piscina {
  return new Piscina({
    filename: module.href,
    name,
    minThreads: count,
    maxThreads: count,
    atomics: 'disabled',
  })
}
