// On a busy machine, any node may be reported as slow, so checks of exact output ignore those warnings.

export function withoutSlowWarnings(output: string): string {
  return output.replaceAll(/^.*node \d+ is slow: .*\n/gm, '')
}
