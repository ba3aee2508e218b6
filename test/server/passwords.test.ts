// Tests the server's password check, and how attempts are throttled after a wrong password.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Passwords, sourceOf } from '../../dist/server/passwords.js'

beforeEach(() => {
  vi.useFakeTimers()
})
afterEach(() => {
  vi.useRealTimers()
})

const bytes = (text: string) => Buffer.from(text)

test('any configured password is accepted, but only as an exact byte match', () => {
  const passwords = new Passwords(['first', 'zweites ü'])
  expect(passwords.check('10.0.0.1', bytes('first'))).toBe('right')
  expect(passwords.check('10.0.0.1', bytes('zweites ü'))).toBe('right')
  for (const [at, wrong] of ['', 'firs', 'first ', 'First', 'x'.repeat(100_000)].entries())
    expect(passwords.check(`10.0.1.${at}`, bytes(wrong))).toBe('wrong')
  passwords.replace(['third'])
  expect(passwords.check('10.0.0.1', bytes('third'))).toBe('right')
  expect(passwords.check('10.0.0.1', bytes('first'))).toBe('wrong')
})

test('after a wrong password, an address is limited to four attempts a second, including correct ones', async () => {
  const passwords = new Passwords(['right'])
  expect(passwords.check('10.0.0.1', bytes('wrong'))).toBe('wrong')
  const verdicts: string[] = []
  for (const given of ['a', 'right', 'b', 'c'])
    void Promise.resolve(passwords.check('10.0.0.1', bytes(given))).then((verdict) => verdicts.push(verdict))
  expect(passwords.check('10.0.0.2', bytes('right'))).toBe('right')
  await vi.advanceTimersByTimeAsync(249)
  expect(verdicts).toEqual([])
  await vi.advanceTimersByTimeAsync(1)
  expect(verdicts).toEqual(['wrong'])
  await vi.advanceTimersByTimeAsync(750)
  expect(verdicts).toEqual(['wrong', 'right', 'wrong', 'wrong'])
  await vi.advanceTimersByTimeAsync(250)
  expect(passwords.check('10.0.0.1', bytes('right'))).toBe('right')
})

test('an attempt that would wait more than five seconds is refused without being checked', async () => {
  const passwords = new Passwords(['right'])
  const verdicts = Array.from({ length: 100 }, () => passwords.check('10.0.0.1', bytes('wrong')))
  const last = verdicts.filter((verdict) => verdict === 'too-many')
  expect(last.length).toBe(100 - 1 - 20)
  expect(passwords.check('10.0.0.1', bytes('right'))).toBe('too-many')
  await vi.advanceTimersByTimeAsync(10_000)
  expect(passwords.check('10.0.0.1', bytes('right'))).toBe('right')
})

test.each([
  ['127.0.0.1', '127.0.0.1'],
  ['::ffff:10.0.0.1', '::ffff:10.0.0.1'],
  ['/run/ringspun.sock', '/run/ringspun.sock'],
  ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2'],
  ['2001:db8::1', '2001:db8:0:0'],
  ['2001:db8:1::3:4:5:6', '2001:db8:1:0'],
  ['::1', '0:0:0:0'],
])('the address %s is throttled as %s', (address, source) => {
  expect(sourceOf(address)).toBe(source)
})
