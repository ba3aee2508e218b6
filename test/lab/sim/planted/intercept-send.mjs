/**
 * Runs a function with `turn.send` intercepted by `say(send, to, message, ...rest)`, where `send` is the
 * original.
 */
export function withInterceptedSend(turn, say, run) {
  turn.send = (...all) => say((...wanted) => Object.getPrototypeOf(turn).send.apply(turn, wanted), ...all)
  try {
    return run()
  } finally {
    delete turn.send
  }
}
