// `import()` fails in code that comes from V8's code cache, so the bundles call it through this file.

export declare function importModule(url: string): Promise<unknown>

exports.importModule = (url: string): Promise<unknown> => import(url)
