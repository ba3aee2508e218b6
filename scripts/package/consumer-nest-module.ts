// A feature module for the NestJS recipe, written as it would be for Redis. scripts/package/check-nest.mjs
// compiles it as mail.module.ts, next to the files of the recipe.

import { setTimeout as pause } from 'node:timers/promises'
import {
  BullModule,
  OnQueueEvent,
  Processor,
  QueueEventsHost,
  QueueEventsListener,
  WorkerHost,
} from '@nestjs/bullmq'
import { Module } from '@nestjs/common'
import type { Job } from 'bullmq'

@Processor('mail')
export class MailProcessor extends WorkerHost {
  async process(job: Job): Promise<unknown> {
    if (job.name === 'digest') return Object.values(await job.getChildrenValues())
    await pause(job.data.ms ?? 0)
    return `sent to ${job.data.to}`
  }
}

@QueueEventsListener('mail')
export class MailEvents extends QueueEventsHost {
  readonly results: unknown[] = []

  @OnQueueEvent('completed')
  onCompleted({ returnvalue }: { returnvalue: unknown }): void {
    this.results.push(returnvalue)
  }
}

@Module({
  imports: [BullModule.registerQueue({ name: 'mail' }), BullModule.registerFlowProducer({ name: 'flows' })],
  providers: [MailProcessor, MailEvents],
})
export class MailModule {}
