/** Runs a function while `say(send, to, message, ...rest)` replaces the turn's `send`, which it gets as `send`. */
export function saying(turn, say, run) {
  turn.send = (...all) => say((...wanted) => Object.getPrototypeOf(turn).send.apply(turn, wanted), ...all)
  try {
    return run()
  } finally {
    delete turn.send
  }
}
