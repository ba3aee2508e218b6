// The build of msgpackr without the native part, which the others load at import. It brings no types.
declare module 'msgpackr/index-no-eval' {
  export class Packr {
    constructor(options: { useRecords: boolean; mapsAsObjects: boolean; int64AsType: 'number' })
    pack(value: unknown): Buffer
    unpack<T>(bytes: Uint8Array): T
  }
}
