// Runs the compiled NestJS recipe (scripts/package/check-nest.mjs): a job, a flow, events, and a graceful
// shutdown while a job is active. The program must also exit by itself.

import { deepStrictEqual, strictEqual } from 'node:assert'
import { once } from 'node:events'
import { getFlowProducerToken, getQueueToken } from '@nestjs/bullmq'
import { NestFactory } from '@nestjs/core'
import { AppModule } from './app.module.js'
import { MailEvents, MailProcessor } from './mail.module.js'

async function start() {
  const app = await NestFactory.createApplicationContext(AppModule, {
    logger: ['error'],
    abortOnError: false,
  })
  const events = app.get(MailEvents)
  await events.queueEvents.waitUntilReady()
  return { app, events, queue: app.get(getQueueToken('mail')) }
}

const { app, events, queue } = await start()
const welcome = await queue.add('welcome', { to: 'ann' })
strictEqual(await welcome.waitUntilFinished(events.queueEvents, 60_000), 'sent to ann')

const children = [{ name: 'welcome', queueName: 'mail', data: { to: 'bob' } }]
const flow = await app.get(getFlowProducerToken('flows')).add({ name: 'digest', queueName: 'mail', children })
deepStrictEqual(await flow.job.waitUntilFinished(events.queueEvents, 60_000), ['sent to bob'])

const isActive = once(app.get(MailProcessor).worker, 'active')
const slow = await queue.add('welcome', { to: 'eve', ms: 500 })
await isActive
await app.close()
strictEqual(events.results[0], 'sent to ann')

const restarted = await start()
strictEqual((await restarted.queue.getJob(slow.id)).returnvalue, 'sent to eve')
await restarted.app.close()
console.log('a job, a flow, events and a graceful shutdown')
