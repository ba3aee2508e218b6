// A load test of an HTTP server, which needs no target. Start the tutorial's link shortener, and then run:
//
//     npx ringspun load --workload examples/load/http.mjs:url=http://127.0.0.1:3001/docs --rate 200

import assert from 'node:assert/strict'

async function request(url, status) {
  const response = await fetch(url, { redirect: 'manual', signal: AbortSignal.timeout(5000) })
  const body = await response.text()
  // `fetch` does not throw for a status such as 503. The code names the error in the report.
  if (response.status !== status) throw Object.assign(new Error(body), { code: `HTTP ${response.status}` })
  return body
}

/** Follows the link, and returns the server's count of its clicks. */
const click = async (url) => Number((await request(url, 302)).replace('click', ''))

let clicksBefore

export const workload = {
  parameters: { url: 'the URL of an existing short link' },
  open: ({ parameters: { url } }) => url ?? assert.fail('pass a short link, as in http.mjs:url=URL'),
  async setup(_, url) {
    clicksBefore = await click(url)
  },
  operations: {
    redirect: { weight: 9, run: (_, url) => click(url) },
    unknown: ({ random }, url) => request(`${url}-${random()}`, 404),
  },
  checks: {
    async 'no click is lost'({ calls }, url) {
      const counted = (await click(url)) - 1 - clicksBefore
      assert.ok(counted >= calls.redirect.acknowledged, `${counted} of ${calls.redirect.acknowledged} clicks`)
    },
  },
}
