// Labels the runs of a comparison.
//
// Invariant: labels differ even if their targets do not, and no part in which targets differ is left out.

/** Longer names are shortened, so that the comparison table fits into a terminal. */
const nameWidth = 18

export function letterOf(run: number): string {
  return run < 26 ? String.fromCharCode(65 + run) : letterOf(Math.floor(run / 26) - 1) + letterOf(run % 26)
}

/** Returns a letter and a name for each target. Long names lose the parts that all targets have in common. */
export function labelsOf(targets: readonly string[]): string[] {
  const isLong = targets.some(({ length }) => length > nameWidth)
  const names = isLong ? withoutCommonParts(targets) : targets
  return names.map((name, run) => `${letterOf(run)} ${name}`)
}

/** Cuts only between the parameters or path segments of a URL, and always leaves one of them. */
function withoutCommonParts(targets: readonly string[]): string[] {
  const all = targets.map((target) => target.split(/(?<=[?&/])/))
  const shortest = Math.min(...all.map(({ length }) => length))
  const isCommon = (at: number) => all.every((parts) => parts.at(at) === all[0]?.at(at))
  let [head, tail] = [0, 0]
  while (head < shortest - 1 && isCommon(head)) head++
  while (head + tail < shortest - 1 && isCommon(-1 - tail)) tail++
  return all.map((parts) => {
    const own = parts.slice(head, parts.length - tail).join('')
    return `${head > 0 ? '…' : ''}${own}${tail > 0 ? '…' : ''}`
  })
}
