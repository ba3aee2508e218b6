// Recognizes the errors of a server that denies a feature to the tier, and explains the consequences.

export const restrictionWarnings = {
  tracking:
    'Redis refuses CLIENT TRACKING or its channel, so changes by other hosts cannot be received. Every cache on this server bypasses it and reloads its values about every 5 seconds, whatever their ttl, and set, delete, invalidate and clear fail. Grant +client +subscribe &__redis__:invalidate, use a server that supports tracking, or remove the tier',
  scripts:
    'Redis refuses EVAL. Hosts share the values that they set, but not those that they load, and a set that has timed out can still overwrite a later change. Grant +eval to the Redis user',
} as const

export function refusesScripts(error: unknown): boolean {
  return /\beval\b/i.test(messageOf(error)) && isDenied(error)
}

/** Whether the server has denied a command, as opposed to being unreachable, busy or full. */
export function isDenied(error: unknown): boolean {
  return /^(NOPERM|ERR)\b(?! max number of clients| Error running script)/.test(messageOf(error))
}

function messageOf(error: unknown): string {
  return String((error as Partial<Error> | undefined)?.message)
}
