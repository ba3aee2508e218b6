// Types for the build of msgpackr that omits the native addon, which the other builds load on import. This
// build ships without types.
declare module 'msgpackr/index-no-eval' {
  export class Packr {
    constructor(options: { useRecords: boolean; mapsAsObjects: boolean; int64AsType: 'number' })
    pack(value: unknown): Buffer
    unpack<T>(bytes: Uint8Array): T
  }
}
