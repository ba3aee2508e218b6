// `import()` fails in code that comes from V8's code cache, so the build keeps this file out of the bundles.

export function importModule(url: string): Promise<unknown> {
  return import(url)
}
