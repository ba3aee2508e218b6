// Recognizes text that an import cannot read, but would otherwise mistake for CSV.
//
// Invariant: a CSV file is not refused merely because a header or a cell resembles one of these formats.

const jsonStart = /^(?:\[\s*)?\{\s*"/
/** A command that writes a key, or that typically precedes such commands in a script. */
const redisCommand =
  /^"?(?:(?:p?setex|m?set(?:nx)?|hm?set(?:nx)?|sadd|zadd|[lr]push|xadd|pfadd|geoadd|json\.set|restore|h?incrby|p?expire(?:at)?)"? +\S+ +\S|(?:del|incr|select)"? +[^\s,;|]+$|(?:flush(?:db|all)|multi|exec)"?$)/i
const linesChecked = 20

/** Returns what is wrong with a file that starts with this text, or undefined if it may be CSV. */
export function mistakenFormatOf(start: string): string | undefined {
  if (isJsonInFence(start))
    return 'has its JSON inside a Markdown code fence: remove the fence lines, and any text outside them'
  if (isJsonBelowComments(start))
    return 'has a comment above its JSON: remove it, because JSON must start on the first line'
  if (isRedisProtocol(start) || isRedisScript(start))
    return 'holds Redis commands, not JSON or CSV: start `ringspun serve`, and send the file to it with `redis-cli --pipe`'
  return undefined
}

/** A fence inside a quoted CSV cell comes after a quote. */
function isJsonInFence(text: string): boolean {
  const fence = /^ {0,3}(?:`{3,}|~{3,})[\w -]*[\r\n]\s*/m.exec(text)
  if (fence === null || !jsonStart.test(text.slice(fence.index + fence[0].length))) return false
  return !/(?:^|[,;\t|])"/m.test(text.slice(0, fence.index))
}

function isJsonBelowComments(text: string): boolean {
  const rest = text.replace(/(?:(?:\/\/|#|--).*|\/\*[\s\S]*?\*\/)\s*/gy, '')
  return rest.length < text.length && jsonStart.test(rest)
}

/** The format of `redis-cli --pipe` and of an append-only file. */
function isRedisProtocol(text: string): boolean {
  return /^\*\d+\r?\n\$\d+\r?\n/.test(text)
}

/** The first line must be a command, and so must most lines, because a CSV header may begin like one. */
function isRedisScript(text: string): boolean {
  const lines = text
    .split(/[\r\n]+/, linesChecked)
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
  const commands = lines.filter((line) => redisCommand.test(line))
  return redisCommand.test(lines[0] ?? '') && 2 * commands.length > lines.length
}
