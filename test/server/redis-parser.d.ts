// Type declarations for the npm package redis-parser, which has none. Tests use it as an oracle for replies
// and requests.
declare module 'redis-parser' {
  interface Options {
    readonly returnReply: (reply: never) => void
    readonly returnError: (error: Error) => void
    readonly returnFatalError?: (error: Error) => void
    readonly returnBuffers?: boolean
  }
  export default class RedisParser {
    constructor(options: Options)
    execute(bytes: Buffer): void
  }
}
