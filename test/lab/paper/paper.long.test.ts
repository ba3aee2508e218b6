// Tests `ringspun paper`: the page that it writes, as a browser renders it, and runs that are interrupted.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, test } from 'vitest'
import { expectRefused, ringspun, temporary } from '../../cli/helpers.js'

const command = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
const browser = ['chromium', 'chromium-browser', 'google-chrome'].find(
  (name) => spawnSync(name, ['--version']).status === 0,
)

interface Curve {
  readonly width: number
  readonly colour: string
}

/** Returns the visible plot lines, as the browser has drawn them. */
function curvesOf(page: string, dir: string, ...options: readonly string[]): Curve[] {
  const probe = `<script>
    const lines = [...document.querySelectorAll('svg path[fill="none"]')]
      .filter((line) => /^var\\(--chart-\\d\\)$/.test(line.getAttribute('stroke')))
    const curves = lines
      .map((line) => ({ width: line.getBoundingClientRect().width, colour: getComputedStyle(line).stroke }))
      .filter(({ width }) => width > 100)
    document.title = JSON.stringify(curves)
  </script>`
  const probed = join(dir, 'probed.html')
  writeFileSync(probed, page.replace('</body>', `${probe}</body>`))
  const given = ['--headless', '--no-sandbox', '--disable-gpu', `--user-data-dir=${join(dir, 'profile')}`]
  const shown = spawnSync(browser as string, [...given, ...options, '--dump-dom', `file://${probed}`], {
    encoding: 'utf8',
    timeout: 120_000,
  })
  return JSON.parse(/<title>(.*?)<\/title>/.exec(shown.stdout)?.[1] ?? '[]')
}

describe('ringspun paper', () => {
  test('refuses an unknown experiment', () => {
    expectRefused(
      ringspun('paper', '--only', 'fig-55'),
      64,
      'there is no experiment "fig-55"; the experiments are quorums, fig-4,',
    )
  })

  test('refuses an unwritable output path before it measures anything', () => {
    expectRefused(ringspun('paper', '--out', '/dev/null/page.html'), 64, 'cannot write the output: ')
  })

  test('prints JSON with the names that were released', () => {
    const dir = temporary()
    const given = ['--quick', '--only', 'fig-8', '--out', join(dir, 'page.html'), '--dir', dir, '--json']
    const [{ finding }] = JSON.parse(ringspun('paper', ...given).stdout).lessons
    expect(finding.compared[0]).toMatchObject({ name: '1: random tokens, 128 a node' })
    expect(finding.table.titles).toEqual(['tokens a node', 'strategy 1', 'strategy 2'])
  })

  test('leaves no files behind when a second signal stops it', async () => {
    const dir = temporary()
    const given = ['--quick', '--only', 'section-6.3', '--out', join(dir, 'page.html'), '--dir', dir]
    const child = spawn(process.execPath, [command, 'paper', ...given], {
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    let progress = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      progress += text
      if (!text.includes('section-6.3')) return
      // Send both signals at once, because the command writes its page soon after the first one.
      child.kill('SIGINT')
      child.kill('SIGHUP')
    })
    expect(await once(child, 'close')).toEqual([130, null])
    expect(progress).toContain('stopping')
    expect(readdirSync(dir)).toEqual([])
  })

  test('writes the page and the figures of the finished experiments when it is interrupted', async () => {
    const dir = temporary()
    const out = join(dir, 'page.html')
    const given = ['--quick', '--only', 'fig-8,table-2', '--out', out, '--figures', dir, '--dir', dir]
    const child = spawn(process.execPath, [command, 'paper', ...given], { stdio: ['ignore', 'pipe', 'pipe'] })
    let printed = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      printed += text
    })
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      if (text.includes('table-2')) child.kill('SIGINT')
    })
    expect(await once(child, 'close')).toEqual([130, null])
    expect(printed).toContain('Three ways to place partitions')
    expect(printed).toContain('stopped early; not run: table-2')
    expect(readdirSync(dir).sort()).toEqual(['fig-8.svg', 'page.html', 'run.txt'])

    const page = readFileSync(out, 'utf8')
    expect(page).not.toMatch(/https?:\/\/(?!www\.w3\.org\/)/)
    expect(page).not.toContain('<script')
    if (browser === undefined) return
    const light = curvesOf(page, dir)
    const dark = curvesOf(page, dir, '--blink-settings=preferredColorScheme=0')
    expect(light).toHaveLength(3)
    expect(new Set(light.map(({ colour }) => colour)).size).toBe(3)
    expect(dark.map(({ width }) => width)).toEqual(light.map(({ width }) => width))
    for (const [at, { colour }] of dark.entries()) expect(colour).not.toBe(light[at]?.colour)
  })
})
